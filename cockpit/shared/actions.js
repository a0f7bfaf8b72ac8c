// @ts-check
/** Buttons that change something, and their errors. */
import { isAdministrator } from "./host.js";
import { $, h } from "./page.js";

/**
 * The errors that are shown, each with a test of whether it still applies.
 * @type {Map<HTMLElement, () => boolean>}
 */
const errors = new Map();

/**
 * Lets a button perform an action. If that fails, the error appears below the button's row. It
 * stays until the next attempt, or until the user's access or the result of `subject` changes.
 * @param {string} id
 * @param {() => unknown} subject identifies what the button would act on, and its state
 * @param {() => Promise<unknown>} perform
 */
export function onAction(id, subject, perform) {
    const error = h("p", { className: "failure", hidden: true });
    error.setAttribute("role", "alert");
    ($(id).closest(".bar") ?? $(id)).after(error);
    const situation = () => JSON.stringify([isAdministrator(), subject()]);
    $(id).addEventListener("click", async event => {
        // The second click of a double click may hit a button that has only just appeared.
        if (event.detail > 1) return;
        error.hidden = true;
        const before = situation();
        try {
            await perform();
        } catch (failure) {
            const text = /** @type {any} */ (failure).message.trim().replace(/\.?$/, ".");
            const hint = isAdministrator() ? "" : " You may need administrative access.";
            error.textContent = text + hint;
            error.hidden = false;
            errors.set(error, () => situation() === before);
            dropObsoleteErrors();
            error.scrollIntoView({ block: "nearest" });
        }
    });
}

/** Hides the errors that no longer apply. A page calls this whenever it draws. */
export function dropObsoleteErrors() {
    for (const [error, applies] of errors) error.hidden ||= !applies();
}
