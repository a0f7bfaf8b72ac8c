// @ts-check
/** Lists of findings. Whatever a list leaves out, it counts in a last line that can be unfolded. */
import { h, redraw } from "./page.js";

/** @typedef {{severity?: string, text: string, remedy?: string}} Problem */

function problem(/** @type {Problem} */ { severity = "", text, remedy }) {
    const fix = remedy ? [h("p", { className: "fix" }, `Fix: ${remedy}`)] : [];
    return h("li", { className: severity }, h("p", {}, text), ...fix);
}

/**
 * @param {HTMLElement} list
 * @param {Problem[]} shown
 * @param {Problem[]} folded
 * @param {string} label describes the folded ones
 */
export function showFindings(list, shown, folded, label) {
    // The last line has the same element all the time, so that it stays unfolded.
    const fold = () => h("li", { className: "more" }, h("details", {}, h("summary"), h("ul")));
    redraw(list, folded.length ? [...shown, null] : shown, item => item ? problem(item) : fold());
    const [summary, rest] = list.querySelector("details")?.children ?? [];
    if (!summary) return;
    summary.textContent = label;
    redraw(/** @type {HTMLElement} */ (rest), folded, problem);
}
