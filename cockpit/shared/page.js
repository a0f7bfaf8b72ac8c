// @ts-check
/** Helpers of both pages. */

/** @type {any} */
export const cockpit = /** @type {any} */ (window).cockpit;

/** Returns the element with this id. */
export const $ = (/** @type {string} */ id) => /** @type {HTMLElement} */ (document.getElementById(id));

/**
 * Creates an element. Text is never parsed as HTML.
 * @param {string} tag
 * @param {Record<string, any>} [properties]
 * @param {(Node|string)[]} children
 */
export function h(tag, properties = {}, ...children) {
    const element = Object.assign(document.createElement(tag), properties);
    element.append(...children);
    return element;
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

/** Formats a host with its port. An IPv6 address gets brackets. */
export const withPort = (/** @type {string} */ host, /** @type {number|string} */ port) => `${host.includes(":") ? `[${host}]` : host}:${port}`;

/**
 * Runs a tool, and returns its report. The report is empty if the tool prints none.
 * @param {string[]} command
 * @returns {Promise<any>}
 */
export async function report(...command) {
    let text = "";
    // A tool also prints its report if its exit status is not 0. Only the stream has the output then.
    await cockpit.spawn([...command, "--json"], { superuser: "try", err: "ignore" })
            .stream((/** @type {string} */ part) => { text += part; })
            .catch(() => {});
    // The C tools print their usage.
    return text.startsWith("{") ? JSON.parse(text) : {};
}

/** Shows how to fix a problem. */
export const fix = (/** @type {string} */ remedy) => h("p", { className: "fix" }, `Fix: ${remedy}`);

/** Reloads the page when the daemon starts or stops: everything known about it is obsolete. */
export function reloadWith(/** @type {string} */ name) {
    const match = { interface: "org.freedesktop.DBus", member: "NameOwnerChanged", arg0: name };
    cockpit.dbus("org.freedesktop.DBus", { bus: "system" }).subscribe(match, () => location.reload());
}

/**
 * Calls a method that needs authorization. Administrators are root; polkit decides about others.
 * @param {string} name @param {string} path @param {string} type interface @param {string} method @param {any[]} args
 */
export async function act(name, path, type, method, args) {
    const client = cockpit.dbus(name, { bus: "system", superuser: "try" });
    await attempt(client.call(path, type, method, args, { flags: "i" }));
    client.close();
}

/** Waits for an action that needs authorization, and shows its error. */
async function attempt(/** @type {Promise<any>} */ action) {
    try {
        await action;
        $("error").hidden = true;
    } catch (error) {
        $("error").textContent = `${/** @type {any} */ (error).message}. You may need administrative access.`;
        $("error").hidden = false;
    }
}

/** Lets the button `start` start a service. The page is reloaded when the service runs. */
export function starts(/** @type {string} */ service) {
    $("start").addEventListener("click", () =>
        attempt(cockpit.spawn(["systemctl", "start", service], { superuser: "try", err: "message" })));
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
