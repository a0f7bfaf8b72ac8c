// @ts-check
/** The position of the window when the user chooses a cluster, or returns to the list. */
import { $ } from "./page.js";

/** Whether the window has room only for the list or for the cluster. */
export const isNarrow = () => matchMedia("(max-width: 50rem)").matches;

/** @type {string|undefined} the cluster that was chosen when the page was last drawn */
let shown;
/** Distance from the top of the window to the row of that cluster, when the user chose it. */
let rowTop = 0;

const rowOf = (/** @type {string|undefined} */ cluster) =>
    $("clusters").querySelector(`[data-key="${CSS.escape(cluster ?? "")}"]`)?.parentElement;

/**
 * Draws the page. After a new choice, scrolls to the cluster, or back to its place in the list.
 * @param {string|undefined} chosen
 * @param {() => void} draw
 */
export function keepInView(chosen, draw) {
    const before = shown;
    shown = chosen;
    if (chosen === before) return draw();
    if (before === undefined) rowTop = rowOf(chosen)?.getBoundingClientRect().top ?? 0;
    draw();
    if (chosen !== undefined) {
        if (isNarrow()) scrollTo(0, 0);
        $("name").scrollIntoView({ block: "nearest" });
    } else if (isNarrow()) {
        // The list may have changed meanwhile, so the row is a better guide than the old position.
        scrollBy(0, (rowOf(before)?.getBoundingClientRect().top ?? rowTop) - rowTop);
    } else {
        $("history-title").scrollIntoView({ block: "nearest" });
    }
}

// The browser would scroll before the page has drawn the list again.
history.scrollRestoration = "manual";
