// @ts-check
/** Helpers of both pages. */

const PAUSE_MS = 1000, POLL_MS = 5000, TIMEOUT_MS = 10_000;
/** Number of entries that the history shows at first, and that each request for older ones adds. */
const ENTRIES = 10;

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

/**
 * An event, or the account of an incident. `time` is in the time zone of the host.
 * @typedef {{at_ms: number, sentence: string, event?: string, time?: string}} Entry
 */

const isGap = (/** @type {Entry} */ { event }) => event === "events-missed";

/** Formats a moment as the tools do, but in the time zone of the browser. */
function timeText(/** @type {number} */ millis) {
    const offset = -new Date(millis).getTimezoneOffset(), minutes = Math.abs(offset);
    const digits = String(Math.floor(minutes / 60) * 100 + minutes % 60).padStart(4, "0");
    const local = new Date(millis + offset * 60_000).toISOString().slice(0, 19).replace("T", " ");
    return `${local} ${offset ? (offset < 0 ? "-" : "+") + digits : "UTC"}`;
}

/** Returns an element of a list of entries. */
export function entry(/** @type {Entry} */ item) {
    const time = h("time", {}, item.time ?? timeText(item.at_ms));
    return h("li", { className: isGap(item) ? "gap" : "" }, time, h("span", {}, item.sentence));
}

/** Number of entries that the user has asked for, and the operands to which it applies. */
let wanted = { operands: "", count: ENTRIES };

/**
 * Shows the entries of the history.
 * @param {{entries: Entry[], hasOlder: boolean}} history
 * @param {() => void} reload
 */
export function showEntries({ entries, hasOlder }, reload) {
    const list = $("history");
    if (entries.length) redraw(list, entries, entry);
    else list.replaceChildren(h("li", { className: "none" }, "The history has no incidents."));
    $("cut").hidden = !hasOlder;
    $("older").onclick = () => {
        wanted.count += ENTRIES;
        reload();
    };
}

/**
 * Returns the latest incidents of the lasting history and the lines between them, newest first.
 * @param {string} tool
 * @param {string[]} operands
 * @returns {Promise<{entries: Entry[], hasOlder: boolean, isReadable: boolean}>}
 */
export async function readHistory(tool, ...operands) {
    if (wanted.operands !== String(operands)) wanted = { operands: String(operands), count: ENTRIES };
    /**
     * @type {{incidents?: {began_ms: number, time: string, sentences: string[]}[], notes?: Entry[],
     *         events?: Entry[], has_older?: boolean}}
     */
    const reply = await report(tool, "history", "-n", String(wanted.count), "--", ...operands);
    const sentence = `Cannot read the history. To see why, run ${tool} history`;
    const { incidents = [], events = [], has_older: hasOlder = false } = reply;
    const notes = reply.notes ?? [{ at_ms: Date.now(), event: "events-missed", sentence }];
    const accounts = incidents.map(({ began_ms, time, sentences }) =>
        ({ at_ms: began_ms, time, sentence: sentences.join(" ") }));
    const entries = [...notes, ...accounts].sort((one, other) => one.at_ms - other.at_ms).reverse();
    return { entries, hasOlder, isReadable: !events.every(isGap) };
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
