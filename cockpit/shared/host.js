// @ts-check
/** The sources of both pages: the user's access, the tools, and a daemon on the system bus. */
import { $, cockpit } from "./page.js";
import { Source, follow, update } from "./source.js";

/** Time after which the host ends a call, so that the page can make the next one. */
const TIMEOUT_MS = 10_000;

const bridge = cockpit.dbus(null, { bus: "internal" });
const superuser = bridge.proxy("cockpit.Superuser", "/superuser");

/** Whether the user is root, or has turned on administrative access. */
export const isAdministrator = () =>
    superuser.valid && !["init", "none"].includes(superuser.Current);

/** @typedef {{severity: string, code?: string, text: string, remedy?: string}} Finding */

/**
 * Runs a command of a tool, and returns its report. The report is empty if the tool prints none.
 * It has no findings about missing permissions, because the page mentions limited access once.
 * Its fixes do not refer to "this command", because the user has not run one.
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
        /** @type {{findings?: Finding[]}} */
        const reply = JSON.parse(text.replaceAll("run this command again", "check again"));
        reply.findings &&= reply.findings.filter(({ code }) => code !== "no-permission");
        return reply;
    } catch {
        // The C tools print their usage, and the end of administrative access cuts a report short.
        return {};
    }
}

/**
 * Connects to a service on the system bus. The connection is a private one, because Cockpit never
 * opens its shared connection again after the bus has restarted.
 * @param {string} name
 * @param {{superuser?: string}} [options]
 */
function connect(name, options) {
    const address = "unix:path=/run/dbus/system_bus_socket";
    return cockpit.dbus(name, { bus: "none", address, ...options });
}

/** Returns the values of D-Bus properties without their types. */
export const values = (/** @type {Record<string, {v: any}>} */ properties) =>
    Object.fromEntries(Object.entries(properties).map(([name, { v }]) => [name, v]));

/** A daemon on the system bus. The daemon and the bus may start and stop while the page is open. */
export class Daemon {
    /** @type {any} Cockpit's client for the bus itself */
    #bus = null;
    /** @type {any} Cockpit's client for the running daemon */
    #client = null;
    /** @type {any} the client with which the last read has succeeded */
    #readWith;
    #refresh = () => {};
    #source;

    /**
     * @param {string} service name of its unit
     * @param {string} name bus name
     * @param {string} root path of its main object
     * @param {(path: string, type: string, signal: string, args: any[]) => void} onSignal
     * @param {(hasMissedSignals: boolean) => Promise<any>} read returns the daemon's `facts`
     */
    constructor(service, name, root, onSignal, read) {
        this.service = service;
        this.name = name;
        this.root = root;
        this.onSignal = onSignal;
        this.#source = new Source(() => this.#read(read));
        /** Report of the command `status`, which is complete only for an administrator. */
        this.status = new Source(() => report(`${service}-tool`, "status"), isAdministrator);
    }

    /** The daemon's properties, unless it is stopped or has not responded. */
    get facts() {
        return this.#source.value;
    }

    /** @returns {"unread"|"running"|"stopped"|"unknown"} */
    get state() {
        if (this.#source.failure) return "unknown";
        if (this.facts === undefined) return "unread";
        return this.facts ? "running" : "stopped";
    }

    /** Reads the daemon's properties and its `status` again. */
    refresh() {
        this.#source.refresh();
        this.status.refresh();
    }

    /**
     * Starts the page. It is refreshed regularly, and when the daemon or the user's access changes.
     * @param {() => void} refresh reads the page's sources
     * @param {() => void} show draws the page, apart from the frame that both pages share
     */
    follow(refresh, show) {
        this.#refresh = refresh;
        const showAll = () => {
            const failure = this.#source.failure ?? this.status.failure;
            const text = failure
                ? `This page cannot read the state of ${this.service}: ${failure}` : "";
            // Screen readers would repeat a text that is set again.
            if ($("stale").textContent !== text) $("stale").textContent = text;
            $("stale").hidden = !failure;
            $("limited").hidden = isAdministrator();
            // A page that was hidden keeps its position until it has been read again.
            document.body.classList.toggle("unread", this.state === "unread");
            if (this.state !== "unread") show();
        };
        const ping = () => bridge.call("/superuser", "org.freedesktop.DBus.Properties", "GetAll",
                                       ["cockpit.Superuser"]);
        superuser.wait(() => {
            superuser.addEventListener("changed", () => {
                refresh();
                update();
            });
            follow({ refresh, show: showAll }, ping);
        });
    }

    #disconnect() {
        this.#client?.close();
        this.#client = null;
    }

    #connect() {
        if (!this.#client) {
            this.#client = connect(this.name);
            this.#client.subscribe({ path_namespace: this.root }, this.onSignal);
        }
        return this.#client;
    }

    /** @returns {Promise<boolean>} */
    async #hasOwner() {
        const bus = "org.freedesktop.DBus";
        if (!this.#bus) {
            this.#bus = connect(bus);
            this.#bus.subscribe({ member: "NameOwnerChanged", arg0: this.name }, () => {
                this.#disconnect();
                this.#refresh();
            });
        }
        const [hasOwner] = await this.#bus.call(
            "/org/freedesktop/DBus", bus, "NameHasOwner", [this.name], { timeout: TIMEOUT_MS });
        return hasOwner;
    }

    /**
     * Calls a method of the main object.
     * @param {string} type interface @param {string} method @param {string[]} args
     * @returns {Promise<any[]>}
     */
    call(type, method, ...args) {
        // On a busy host, Cockpit needs far longer to pass on the objects of many clusters.
        const timeout = method === "GetManagedObjects" ? 30 * TIMEOUT_MS : TIMEOUT_MS;
        // Without the signature, Cockpit would report a hung daemon as a failed introspection.
        const options = { timeout, type: "s".repeat(args.length) };
        return this.#connect().call(this.root, type, method, args, options);
    }

    /**
     * Calls a method that needs authorization. Administrators are root; polkit decides about others.
     * @param {string} type interface @param {string} method @param {any[]} args
     */
    async command(type, method, ...args) {
        const client = connect(this.name, { superuser: "try" });
        try {
            await client.call(this.root, type, method, args, { flags: "i" });
        } finally {
            client.close();
        }
    }

    /** Starts the unit. */
    async start() {
        const options = { superuser: "try", err: "message" };
        await cockpit.spawn(["systemctl", "start", this.service], options);
    }

    /** Returns the properties of an interface of the main object. */
    async properties(/** @type {string} */ part) {
        const type = `${this.name}.${part}`;
        const [properties] = await this.call("org.freedesktop.DBus.Properties", "GetAll", type);
        return values(properties);
    }

    /**
     * Returns the result of `read`, or null if the daemon is not running.
     * @param {(hasMissedSignals: boolean) => Promise<any>} read
     * @returns {Promise<any>}
     */
    async #read(read) {
        let client;
        try {
            if (!await this.#hasOwner()) return null;
            client = this.#connect();
            const result = await read(client !== this.#readWith);
            this.#readWith = client;
            return result;
        } catch (error) {
            // The daemon has just stopped or restarted.
            if (client && client !== this.#client) return this.#read(read);
            // A client that has lost the bus would never work again.
            this.#disconnect();
            this.#bus?.close();
            this.#bus = null;
            throw error;
        }
    }

    /** Returns the line below the page's heading, for a daemon without `facts`. */
    absence() {
        if (this.state === "unknown") return `The state of ${this.service} is unknown.`;
        return `${this.service} is not running, or its D-Bus interface is disabled.`;
    }
}
