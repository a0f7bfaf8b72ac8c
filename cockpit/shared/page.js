// @ts-check
/** Drawing helpers of both pages. */

const PAUSE_MS = 1000;
export const POLL_MS = 5000;

/** @type {any} */
export const cockpit = /** @type {any} */ (window).cockpit;

/** Returns the element with this id. */
export const $ = (/** @type {string} */ id) => /** @type {HTMLElement} */ (document.getElementById(id));

/**
 * Creates an element. Text is never parsed as HTML, and never breaks inside the port of an address.
 * @param {string} tag
 * @param {Record<string, any>} [properties]
 * @param {(Node|string)[]} children
 */
export function h(tag, properties = {}, ...children) {
    const element = Object.assign(document.createElement(tag), properties);
    element.append(...children.flatMap(child =>
        typeof child === "string" ? keepPorts(child) : [child]));
    return element;
}

/**
 * Splits a text, and wraps its ports in elements.
 * @param {string} text
 * @returns {(Node|string)[]}
 */
function keepPorts(text) {
    const port = (/** @type {string} */ textContent) =>
        Object.assign(document.createElement("bdi"), { className: "port", textContent });
    return text.split(/(:\d{3,5}\b)/).map((part, i) => i % 2 ? port(part) : part);
}

/**
 * Shows one element for each item. Creates elements only for changed items, and keeps the keyboard focus.
 * @template T
 * @param {HTMLElement} parent
 * @param {T[]} items
 * @param {(item: T) => Element} render
 */
export function redraw(parent, items, render) {
    const known = new Map([...parent.children].map(element => [drawn.get(element), element]));
    const focused = parent.contains(document.activeElement) && document.activeElement?.getAttribute("data-key");
    items.forEach((item, i) => {
        const state = JSON.stringify(item), present = parent.children[i];
        const element = known.get(state) ?? render(item);
        known.delete(state);
        drawn.set(element, state);
        if (parent.children[i + 1] === element) present.remove();
        else if (present !== element) parent.insertBefore(element, present ?? null);
    });
    while (parent.children.length > items.length) parent.lastElementChild?.remove();
    if (focused && !parent.contains(document.activeElement)) {
        /** @type {HTMLElement|null} */ (parent.querySelector(`[data-key="${CSS.escape(focused)}"]`))?.focus({ preventScroll: true });
    }
}

/**
 * Items as JSON.
 * @type {WeakMap<Element, string>}
 */
const drawn = new WeakMap();

/** Returns a row of a description list. */
export const fact = (/** @type {string} */ name, /** @type {string} */ value) => h("div", {}, h("dt", {}, name), h("dd", {}, value));

/** Returns a function that calls `show` soon, but at most ten times a second. */
export function batched(/** @type {() => void} */ show) {
    let due = false;
    return () => {
        if (due) return;
        due = true;
        setTimeout(() => { due = false; show(); }, 100);
    };
}

/**
 * Returns a function that runs `task` soon. Runs never overlap, so that an old answer cannot
 * replace a newer one, and a pause between them protects the host during a burst of events.
 * @param {() => Promise<void>} task
 */
export function queued(task) {
    let [isRunning, isDue] = [false, false];
    return async () => {
        isDue = true;
        if (isRunning) return;
        isRunning = true;
        while (isDue) {
            isDue = false;
            const start = performance.now();
            await task().catch(reportError);
            const pause = Math.min(PAUSE_MS + performance.now() - start, POLL_MS);
            await new Promise(resolve => setTimeout(resolve, pause));
        }
        isRunning = false;
    };
}

/** Returns “1 node” or “3 nodes”. */
export const count = (/** @type {number} */ number, /** @type {string} */ thing) =>
    `${number} ${thing}${number === 1 ? "" : "s"}`;

/** Formats a host with its port. An IPv6 address gets brackets. */
export const withPort = (/** @type {string} */ host, /** @type {number|string} */ port) => `${host.includes(":") ? `[${host}]` : host}:${port}`;

/** Formats a moment as the tools do, but in the time zone of the browser. */
export function timeText(/** @type {number} */ millis) {
    const offset = -new Date(millis).getTimezoneOffset(), minutes = Math.abs(offset);
    const digits = String(Math.floor(minutes / 60) * 100 + minutes % 60).padStart(4, "0");
    const local = new Date(millis + offset * 60_000).toISOString().slice(0, 19).replace("T", " ");
    return `${local} ${offset ? (offset < 0 ? "-" : "+") + digits : "UTC"}`;
}

/** Shows a text. An unchanged one is not set again, or screen readers would repeat it. */
export function showText(/** @type {HTMLElement} */ parent, /** @type {string} */ text) {
    redraw(parent, [text], () => h("span", {}, text));
}

/** Shows a list of sentences as paragraphs. */
export function showSentences(/** @type {HTMLElement} */ parent, /** @type {string[]} */ texts) {
    redraw(parent, texts, text => h("p", {}, text));
}

// Cockpit stores its theme here and sends an event when the user changes it.
function theme() {
    const chosen = localStorage.getItem("shell:style") ?? "auto";
    const dark = chosen === "dark" || (chosen === "auto" && matchMedia("(prefers-color-scheme: dark)").matches);
    document.documentElement.dataset.theme = dark ? "dark" : "light";
}
addEventListener("storage", theme);
addEventListener("cockpit-style", theme);
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", theme);
theme();
