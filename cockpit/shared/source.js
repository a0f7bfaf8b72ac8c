// @ts-check
/**
 * Everything that a page reads from the host comes through a `Source`, which withholds a reply as
 * soon as it may no longer be true. The clocks run in the browser, so they also notice a host that
 * has dropped off the network.
 */
import { POLL_MS, batched, cockpit, queued } from "./page.js";

/** Time after which a reply is overdue. A page notices that within `POLL_MS + OVERDUE_MS`. */
const OVERDUE_MS = 8000;

/**
 * Number of the current period in which the page is visible and in contact with the host. A reply
 * is valid only in the period in which it was requested.
 */
let period = 0;
let isHostLost = false;
/** The functions of the page, which `follow` sets. */
let page = { refresh: () => {}, show: () => {} };

/** Draws the page soon. */
export const update = batched(() => page.show());

/** @template T */
export class Source {
    /** @type {{situation: string, time: number, value?: T, failure?: string}|undefined} */
    #reply;
    #isReading = false;
    #isOverdue = false;
    #subject;

    /**
     * @param {() => Promise<T>} read
     * @param {() => unknown} [subject] returns what else a reply depends on, such as the access
     */
    constructor(read, subject = () => null) {
        this.#subject = subject;
        /** Reads the source again soon. */
        this.refresh = queued(() => this.#read(read));
    }

    #situation() {
        return JSON.stringify([period, this.#subject()]);
    }

    async #read(/** @type {() => Promise<T>} */ read) {
        const situation = this.#situation();
        this.#isReading = true;
        const timer = setTimeout(() => {
            this.#isOverdue = true;
            update();
        }, OVERDUE_MS);
        const result = await read()
                .then(value => ({ value }), error => ({ failure: error.message }));
        clearTimeout(timer);
        this.#isReading = false;
        this.#reply = { situation, time: performance.now(), ...result };
        if (this.#current()) this.#isOverdue = false;
        else this.refresh();
        update();
    }

    #current() {
        return this.#reply?.situation === this.#situation() ? this.#reply : undefined;
    }

    /** The latest reply. It is undefined after a failure, and while a valid one is awaited. */
    get value() {
        return this.failure ? undefined : this.#current()?.value;
    }

    /** The reason why the source cannot be read, if that is so. */
    get failure() {
        if (isHostLost) return "the host is not responding";
        return this.#isOverdue ? "the request has timed out" : this.#current()?.failure;
    }

    /** Discards the reply, and reads the source again. */
    reset() {
        this.#reply = undefined;
        this.refresh();
        update();
    }

    /**
     * Refreshes a source that is too slow to poll, unless it has a valid and recent reply.
     * @param {number} maxAge in milliseconds
     */
    refreshIfOlder(maxAge) {
        const reply = this.#current();
        const isWanted = !reply || performance.now() - reply.time > maxAge;
        if (isWanted && !this.#isReading && !cockpit.hidden) this.refresh();
    }
}

function startPeriod() {
    period++;
    page.refresh();
    update();
}

function setHostLost(/** @type {boolean} */ isLost) {
    if (isLost === isHostLost) return;
    isHostLost = isLost;
    startPeriod();
}

/**
 * Keeps a page current. It polls, because no signal announces the findings of the tools, a daemon
 * that hangs, or a broken network.
 * @param {typeof page} functions `refresh` reads the sources, and `show` draws their values
 * @param {() => Promise<unknown>} ping makes a request that the host can answer at once
 */
export function follow(functions, ping) {
    page = functions;
    const checkHost = queued(async () => {
        const timer = setTimeout(setHostLost, OVERDUE_MS, true);
        await ping().then(() => setHostLost(false), () => setHostLost(true));
        clearTimeout(timer);
    });
    const poll = () => {
        if (cockpit.hidden) return;
        checkHost();
        page.refresh();
    };
    setInterval(poll, POLL_MS);
    cockpit.addEventListener("visibilitychange", () => {
        if (cockpit.hidden) return;
        checkHost();
        startPeriod();
    });
    poll();
}
