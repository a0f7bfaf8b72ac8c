// @ts-check
/** The live events of the arbiter, and the clients that it keeps refusing. */
import { entry } from "./history.js";
import { values } from "./host.js";
import { $, count } from "./page.js";

const MAX_EVENTS = 50;
/** Time within which a running node repeats a failed attempt. */
const RETRY_MS = 60_000;

/**
 * The clients that were refused lately, by host and cluster.
 * @type {Map<string, {cluster: string, reason: string, sentence: string, last: number}>}
 */
const refusals = new Map();

/** Identifies a client. Its port changes with every attempt. */
const clientOf = (/** @type {string} */ address, /** @type {string} */ cluster) =>
    JSON.stringify([address.replace(/:\d+$/, ""), cluster]);

/** Adds the event of a signal to the live events, unless it only repeats a refusal. */
export function addEvent(/** @type {string} */ signal, /** @type {any[]} */ args) {
    // PartitionChosen and NodeConnected tell the same in fewer lines.
    if (["VoteChanged", "ClusterAppeared"].includes(signal)) return;
    const { time, sentence = signal } = signal === "EventsMissed"
        ? { time: Date.now() * 1000, sentence: `${count(args[0], "event")} missed` }
        : values(args.at(-1));
    if (signal === "NodeConnected") {
        const [cluster, , address] = args;
        refusals.delete(clientOf(address, cluster));
    } else if (signal === "ClientRejected") {
        const [address, cluster, reason] = args;
        const client = clientOf(address, cluster), known = refusals.get(client);
        if (known && known.reason === reason) {
            known.last = Date.now();
            return;
        }
        refusals.set(client, { cluster, reason, sentence, last: Date.now() });
    }
    $("events").querySelector(".none")?.remove();
    $("events").prepend(entry({ at_ms: time / 1000, sentences: [sentence] }));
    while ($("events").children.length > MAX_EVENTS) $("events").lastElementChild?.remove();
}

/** Returns the refused nodes as problems. A client that has named no cluster is not a node. */
export function refusedNodes() {
    for (const [client, { last }] of refusals) {
        if (Date.now() - last > RETRY_MS) refusals.delete(client);
    }
    const remedy = "run corosync-qnetd-tool doctor, which lists all refused clients with their fixes";
    return [...refusals.values()]
            .filter(({ cluster }) => cluster)
            .map(({ cluster, sentence }) => ({ cluster, text: sentence, remedy }));
}
