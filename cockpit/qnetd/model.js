// @ts-check
/** Partitions of the clusters, derived from the properties of their D-Bus objects. */
import { count } from "./page.js";

/**
 * @typedef {Record<number, string>} Names names that identify a node, by its id
 * @typedef {{id: number, label: string, connected: boolean}} Member `label`: its name or id. `connected`: to the arbiter
 * @typedef {"vote"|"refused"|"waiting"|"silent"} Fate
 * @typedef {{members: Member[], fate: Fate, quorate?: boolean}} Partition
 */
/**
 * @typedef {object} Cluster
 * @property {string} name
 * @property {Partition[]} partitions
 * @property {string} why the daemon's explanation of the vote
 * @property {number} rank 0 is worst
 * @property {string} state
 * @property {boolean} plain whether a node has no TLS, although the arbiter offers it
 * @property {any[]} nodes
 * @property {Names} names
 */

/**
 * @param {any} cluster properties of the cluster
 * @param {any[]} nodes properties of its connected nodes
 * @param {boolean} tls whether the arbiter offers TLS
 * @returns {Cluster}
 */
export function read(cluster, nodes, tls) {
    nodes.sort((a, b) => a.NodeId - b.NodeId);
    const connected = new Set(nodes.map(node => node.NodeId));
    const configured = new Set(nodes.flatMap(node => node.Configured));
    const names = unique(cluster.NodeNames);
    const members = (/** @type {Iterable<number>} */ ids) =>
        [...new Set(ids)].sort((a, b) => a - b).map(id => ({ id, label: label(names, id), connected: connected.has(id) }));
    /** @type {Map<string, any[]>} */
    const rings = new Map();
    for (const node of nodes) rings.set(String(node.Ring), [...rings.get(String(node.Ring)) ?? [], node]);
    // Nodes do not cast the vote of an arbiter that is not active yet.
    const hasVote = (/** @type {any} */ node) => node.Vote === "ack" && cluster.Reason !== "nobody";
    // The nodes report a new ring one after the other. Each is drawn in the newest ring that has
    // it, and a ring that has lost a node to a newer one no longer exists.
    const newestFirst = [...rings.values()].sort(([a], [b]) => b.Ring[1] - a.Ring[1]);
    /** @type {Set<number>} */
    const seen = new Set();
    /** @type {Partition[]} */
    const partitions = [];
    for (const ring of newestFirst) {
        const ids = ring.flatMap(node => [node.NodeId, ...node.Membership]);
        const rest = ids.filter(id => !seen.has(id));
        for (const id of rest) seen.add(id);
        if (rest.length === ids.length && ring.some(hasReported)) {
            const fate = ring.some(hasVote) ? "vote"
                : ring.some(node => node.Vote === "nack") ? "refused" : "waiting";
            partitions.push({ members: members(ids), fate, quorate: ring.some(node => node.Quorate) });
        } else if (rest.length) {
            partitions.push({ members: members(rest), fate: "waiting" });
        }
    }
    const isSplit = partitions.length > 1;
    const silent = members([...configured].filter(id => !seen.has(id)));
    if (silent.length) partitions.push({ members: silent, fate: "silent" });
    partitions.sort((a, b) => a.members[0].id - b.members[0].id);

    const missing = [...configured].filter(id => !connected.has(id)).length;
    const plain = tls && nodes.some(node => node.Protection === "plain");
    const split = isSplit ? "split, " : "";
    const [rank, state] = !nodes.some(hasReported) ? [3, "connecting"]
        : !nodes.some(node => node.Quorate) ? [0, `${split}no quorum`]
        : !partitions.some(partition => partition.fate === "vote") ? [1, `${split}no vote`]
        : isSplit ? [2, "split"]
        : missing ? [3, `${configured.size - missing} of ${configured.size} connected`]
        : [plain ? 4 : 5, count(configured.size, "node")];
    const { Name: name, Explanation: why = "" } = cluster;
    return { name, partitions, why, rank, state, plain, nodes, names };
}

/** A node that has just connected has not reported its membership and its quorum yet. */
const hasReported = (/** @type {any} */ node) => node.Membership.length > 0;

/**
 * Ranks of the states of `corosync-qnetd-tool clusters` in which no node is connected.
 * @type {Record<string, number>}
 */
const ABSENT = { lost: 0, "not-connected": 3, "shut-down": 3, revoked: 3, enrolled: 6 };

/**
 * Returns the state of each cluster without a connected node, by its name.
 * @param {[string, string][]} ofDaemon its property `AbsentClusters`
 * @param {{name: string, state: string}[]} ofTools what the tools add from certificates and files
 */
export function absentStates(ofDaemon, ofTools) {
    const states = new Map(ofDaemon);
    for (const { name, state } of ofTools) {
        // The daemon's states are more recent, but it does not know which clusters are revoked.
        const isAdded = ["not-connected", "enrolled"].includes(state) && !states.has(name);
        if (isAdded || state === "revoked") states.set(name, state);
    }
    return states;
}

/**
 * Returns a cluster that has no connected node, and therefore no object.
 * @param {string} name
 * @param {string} state
 * @returns {Cluster}
 */
export function absent(name, state) {
    const why = "No node of this cluster is connected to this arbiter.";
    const empty = { partitions: [], nodes: [], names: {}, plain: false };
    return { name, why, rank: ABSENT[state], state: state.replace("-", " "), ...empty };
}

/**
 * Omits names that several nodes have, and numbers, which look like ids.
 * @param {[number, string][]} [names]
 * @returns {Names}
 */
function unique(names = []) {
    const all = names.map(([, name]) => name);
    return Object.fromEntries(names.filter(([, name]) => /\D/.test(name) && all.indexOf(name) === all.lastIndexOf(name)));
}

/** Returns the name of a node, or its id. */
export const label = (/** @type {Names} */ names, /** @type {number} */ id) => names[id] ?? String(id);
