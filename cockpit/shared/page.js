// @ts-check
/** Helpers of both pages. */

const PAUSE_MS = 1000, POLL_MS = 5000, TIMEOUT_MS = 10_000;
/** Number of events that the history shows. */
const EVENTS = 20;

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

/** Formats a host with its port. An IPv6 address gets brackets. */
export const withPort = (/** @type {string} */ host, /** @type {number|string} */ port) => `${host.includes(":") ? `[${host}]` : host}:${port}`;

/**
 * Runs a command of a tool, and returns its report. The report is empty if the tool prints none.
 * @param {string} tool
 * @param {string} command
 * @param {string[]} args
 * @returns {Promise<any>}
 */
export async function report(tool, command, ...args) {
    let text = "";
    // A tool also prints its report if its exit status is not 0. Only the stream has the output then.
    await cockpit.spawn([tool, command, "--json", ...args], { superuser: "try", err: "ignore" })
            .stream((/** @type {string} */ part) => { text += part; })
            .catch(() => {});
    try {
        return JSON.parse(text);
    } catch {
        // The C tools print their usage, and the end of administrative access cuts a report short.
        return {};
    }
}

/** Shows how to fix a problem. */
export const fix = (/** @type {string} */ remedy) => h("p", { className: "fix" }, `Fix: ${remedy}`);

/** Shows a list of sentences as paragraphs. */
export function showSentences(/** @type {HTMLElement} */ parent, /** @type {string[]} */ texts) {
    redraw(parent, texts, text => h("p", {}, text));
}

/** @typedef {{at_ms: number, sentence: string, event?: string}} Event */

const isGap = (/** @type {Event} */ { event }) => event === "events-missed";

/** Returns an entry of a list of events. */
export function entry(/** @type {Event} */ event) {
    const time = h("time", {}, new Date(event.at_ms).toLocaleString());
    return h("li", { className: isGap(event) ? "gap" : "" }, time, h("span", {}, event.sentence));
}

/** Shows the events of the history. */
export function showEvents(/** @type {Event[]} */ events) {
    const list = $("history");
    if (events.length) redraw(list, events, entry);
    else list.replaceChildren(h("li", { className: "none" }, "No events in the last week."));
}

/** Period that was enough to fill the list when the history was last read. 0 if it was not full. */
let filled = { operands: "", minutes: 0 };

/**
 * Returns the latest events of the lasting history, newest first.
 * @param {string} tool
 * @param {string[]} operands
 * @returns {Promise<{events: Event[], hasEvents: boolean}>}
 */
export async function readHistory(tool, ...operands) {
    // A week of a busy arbiter has many megabytes, so ask only for the period that is shown.
    const isFilled = filled.minutes > 0 && filled.operands === String(operands);
    const since = isFilled ? `${filled.minutes}m` : "7d";
    /** @type {{at_ms?: number, events?: Event[]}} */
    const reply = await report(tool, "history", "--since", since, "--", ...operands);
    const now = reply.at_ms ?? Date.now();
    const sentence = `Cannot read the history. To see why, run ${tool} history`;
    const failure = { at_ms: now, event: "events-missed", sentence };
    const events = (reply.events ?? [failure]).slice(-EVENTS).reverse();
    const minutes = events.length < EVENTS ? 0 : (now - events[EVENTS - 1].at_ms) / 60_000 + 1;
    filled = { operands: String(operands), minutes: Math.ceil(minutes) };
    if (isFilled && !minutes) return readHistory(tool, ...operands);
    return { events, hasEvents: !events.every(isGap) };
}

/** Returns the values of D-Bus properties without their types. */
export const values = (/** @type {Record<string, {v: any}>} */ properties) =>
    Object.fromEntries(Object.entries(properties).map(([name, { v }]) => [name, v]));

/** A daemon on the system bus. It may start and stop while the page is open. */
export class Daemon {
    #bus = cockpit.dbus("org.freedesktop.DBus", { bus: "system" });
    /** @type {any} Cockpit's client for the running daemon */
    #client = null;
    /** @type {any} the client with which the last read has succeeded */
    #readWith;

    /**
     * @param {string} service name of its unit
     * @param {string} name bus name
     * @param {string} root path of its main object
     * @param {(path: string, type: string, signal: string, args: any[]) => void} onSignal
     */
    constructor(service, name, root, onSignal) {
        this.service = service;
        this.name = name;
        this.root = root;
        this.onSignal = onSignal;
    }

    /**
     * Calls `refresh` now and whenever the daemon or the user's access changes. It also polls,
     * because no signal announces the findings of the tools, or that the daemon has hung.
     * @param {() => void} refresh
     */
    follow(refresh) {
        const match = { member: "NameOwnerChanged", arg0: this.name };
        this.#bus.subscribe(match, () => {
            this.#disconnect();
            refresh();
        });
        const internal = cockpit.dbus(null, { bus: "internal" });
        internal.proxy("cockpit.Superuser", "/superuser").addEventListener("changed", refresh);
        cockpit.addEventListener("visibilitychange", refresh);
        setInterval(() => cockpit.hidden || refresh(), POLL_MS);
        refresh();
    }

    #disconnect() {
        this.#client?.close();
        this.#client = null;
    }

    #connect() {
        if (!this.#client) {
            this.#client = cockpit.dbus(this.name, { bus: "system" });
            this.#client.subscribe({ path_namespace: this.root }, this.onSignal);
        }
        return this.#client;
    }

    /**
     * Calls a method of the main object.
     * @param {string} type interface @param {string} method @param {any[]} args
     * @returns {Promise<any[]>}
     */
    call(type, method, ...args) {
        // On a busy host, Cockpit needs far longer to pass on the objects of many clusters.
        const timeout = method === "GetManagedObjects" ? 30 * TIMEOUT_MS : TIMEOUT_MS;
        return this.#connect().call(this.root, type, method, args, { timeout });
    }

    /** Returns the properties of an interface of the main object. */
    async properties(/** @type {string} */ part) {
        const type = `${this.name}.${part}`;
        const [properties] = await this.call("org.freedesktop.DBus.Properties", "GetAll", type);
        return values(properties);
    }

    /**
     * Calls `running` or `stopped`. If that fails, shows that the page is out of date.
     * @param {(hasMissedSignals: boolean) => Promise<void>} running
     * @param {() => void} stopped
     */
    async read(running, stopped) {
        let client;
        try {
            const bus = ["/org/freedesktop/DBus", "org.freedesktop.DBus"];
            const [isRunning] = await this.#bus.call(...bus, "NameHasOwner", [this.name]);
            if (isRunning) {
                client = this.#connect();
                await running(client !== this.#readWith);
                this.#readWith = client;
            } else {
                stopped();
            }
            $("start").hidden = isRunning;
            $("stale").hidden = true;
        } catch (error) {
            // The daemon has just stopped or restarted, and the next read will show that.
            if (client && client !== this.#client) return;
            // A client remembers a failed introspection, and would never work again.
            this.#disconnect();
            $("stale").textContent = `This page is out of date, because it cannot read the state `
                + `of ${this.service}: ${/** @type {any} */ (error).message}`;
            $("stale").hidden = false;
        }
    }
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

/** Lets the button `start` start a service. */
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
