// @ts-check
/** Buttons that change something, with their progress and their result. */
import { isAdministrator } from "./host.js";
import { $, h } from "./page.js";

/** Time for which a page says that an action has finished. */
const RESULT_MS = 15_000;

/**
 * The errors that are shown, each with a test of whether it still applies.
 * @type {Map<HTMLElement, () => boolean>}
 */
const errors = new Map();

/**
 * @typedef {object} Action
 * @property {string} running label of the button while the action is running
 * @property {() => unknown} subject identifies what the button would act on, and its state
 * @property {() => Promise<string|void>} perform returns a sentence about its result, if any
 * @property {HTMLElement} [resultAfter] place of the result, if it is not below the button's row
 */

/**
 * Lets a button perform an action. If that fails, the error appears below the button's row. It
 * stays until the next attempt, or until the user's access or the action's subject changes.
 * @param {string} id
 * @param {Action} action
 */
export function onAction(id, { running, subject, perform, resultAfter }) {
    const button = $(id), label = button.textContent, row = button.closest(".bar") ?? button;
    const result = h("p", { className: "result", id: `${id}-result`, role: "status" });
    const error = h("p", { className: "failure", role: "alert", hidden: true });
    (resultAfter ?? row).after(result);
    row.after(error);
    const situation = () => JSON.stringify([isAdministrator(), subject()]);
    let timer = 0;
    button.addEventListener("click", async event => {
        // The second click of a double click may hit a button that has only just appeared.
        if (event.detail > 1 || button.ariaDisabled) return;
        clearTimeout(timer);
        error.hidden = true;
        result.textContent = "";
        // Unlike `disabled`, this keeps the keyboard focus.
        button.ariaDisabled = "true";
        button.textContent = running;
        const before = situation();
        try {
            result.textContent = await perform() ?? "";
            result.scrollIntoView({ block: "nearest" });
            timer = setTimeout(() => { result.textContent = ""; }, RESULT_MS);
        } catch (failure) {
            const hint = isAdministrator() ? "" : " You may need administrative access.";
            error.textContent = sentence(/** @type {any} */ (failure).message) + hint;
            error.hidden = false;
            errors.set(error, () => situation() === before);
            dropObsoleteErrors();
            error.scrollIntoView({ block: "nearest" });
        }
        button.ariaDisabled = null;
        button.textContent = label;
    });
}

/** Lets the button `start` start a daemon. */
export function onStart(/** @type {import("./host.js").Daemon} */ daemon) {
    onAction("start", {
        running: "Starting…",
        subject: () => $("start").hidden,
        perform: () => daemon.start(),
    });
}

/** Turns a message into a sentence. The name of a program at its start stays as it is. */
const sentence = (/** @type {string} */ message) =>
    message.trim().replace(/^[a-z](?=[a-z]* )/, first => first.toUpperCase()).replace(/\.?$/, ".");

/** Hides the errors that no longer apply. A page calls this whenever it draws. */
export function dropObsoleteErrors() {
    for (const [error, applies] of errors) error.hidden ||= !applies();
}
