// @ts-check
/** State of the clusters, derived from the properties of their D-Bus objects, and its description in words. */

/**
 * @typedef {Record<number, string>} Names names that identify a node, by its id
 * @typedef {{id: number, label: string, connected: boolean}} Member `label`: its name or id. `connected`: to the arbiter
 * @typedef {"vote"|"refused"|"waiting"|"silent"} Fate
 * @typedef {{members: Member[], fate: Fate, quorate?: boolean}} Partition
 * @typedef {{name: string, partitions: Partition[], why: string, rank: number, state: string, plain: boolean, nodes: any[], names: Names}} Cluster
 *   `rank`: 0 is worst. `plain`: a node has no TLS, although the arbiter offers it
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
    /** @type {Partition[]} */
    const partitions = [...rings.values()].map(ring => ({
        members: members(ring.flatMap(node => [node.NodeId, ...node.Membership])),
        fate: ring.some(node => node.Vote === "ack") ? "vote" : ring.some(node => node.Vote === "nack") ? "refused" : "waiting",
        quorate: ring.some(node => node.Quorate),
    }));
    const seen = new Set(partitions.flatMap(partition => partition.members.map(member => member.id)));
    const silent = members([...configured].filter(id => !seen.has(id)));
    if (silent.length) partitions.push({ members: silent, fate: "silent" });
    partitions.sort((a, b) => a.members[0].id - b.members[0].id);

    const missing = [...configured].filter(id => !connected.has(id)).length;
    const plain = tls && nodes.some(node => node.Protection === "plain");
    const [rank, state] = !nodes.some(node => node.Quorate) ? [0, "no quorum"]
        : !partitions.some(partition => partition.fate === "vote") ? [1, "no vote"]
        : rings.size > 1 ? [2, "split"]
        : missing ? [3, `${configured.size - missing} of ${configured.size} connected`]
        : [plain ? 4 : 5, count(configured.size, "node")];
    return { name: cluster.Name, partitions, why: why(cluster, partitions, names), rank, state, plain, nodes, names };
}

/**
 * Omits names that several nodes have, and numbers, which look like ids.
 * @param {[number, string][]} [names]
 * @returns {Names}
 */
export function unique(names = []) {
    const all = names.map(([, name]) => name);
    return Object.fromEntries(names.filter(([, name]) => /\D/.test(name) && all.indexOf(name) === all.lastIndexOf(name)));
}

/** Returns the name of a node, or its id. */
export const label = (/** @type {Names} */ names, /** @type {number} */ id) => names[id] ?? String(id);

/** @param {any} cluster @param {Partition[]} partitions @param {Names} names */
function why(cluster, partitions, names) {
    if (cluster.Algorithm === "test") return because(partitions, "test", cluster, names);
    const chosen = partitions.filter(partition => partition.members.some(member => cluster.Chosen.includes(member.id)));
    return because(chosen, cluster.Reason, cluster, names);
}

/**
 * Returns the sentence that says who has the vote, and why.
 * @param {Partition[]} winners @param {string} reason @param {any} cluster @param {Names} names
 * @param {string} [has]
 */
export function because(winners, reason, cluster, names, has) {
    const labels = winners.flatMap(partition => partition.members.map(member => member.label));
    const clause = (BECAUSE[reason] ?? reason).replace("$tie", TIE[cluster.TieBreaker] ?? (names[cluster.TieBreaker] ?? `node ${cluster.TieBreaker}`));
    return `${nodes(labels)} ${has ?? (labels.length > 1 ? "have" : "has")} the vote: ${clause}.`;
}

/** @type {Record<string, string>} */
const BECAUSE = {
    alone: "there is no other partition",
    majority: "this partition has more than half of the nodes",
    score: "this partition has more connected nodes, or better heuristics",
    connected: "this partition has more connected nodes",
    active: "this partition had the vote before",
    "tie-breaker": "the partitions are equal, and the tie-breaker is $tie",
    answering: "the partitions are equal, and a node in the other one has stopped responding",
    "lowest-connected": "the partitions are equal, and this one has the lowest connected node id",
    nobody: "no partition is eligible",
    unsettled: "the nodes do not agree on their membership yet",
    test: "the “test” algorithm gives it to every partition",
};

/** @type {Record<string, string>} */
const TIE = { lowest: "the lowest node id", highest: "the highest node id" };

const list = new Intl.ListFormat("en-GB");

/** Returns the start of a sentence: “db1”, “db1 and node 2”, “Nodes 1, 2 and 3” or “No node”. */
export function nodes(/** @type {string[]} */ labels) {
    const isName = (/** @type {string} */ label) => /\D/.test(label);
    if (!labels.length) return "No node";
    if (!labels.some(isName)) return `Node${labels.length > 1 ? "s" : ""} ${list.format(labels)}`;
    return list.format(labels.map((label, i) => isName(label) ? label : `${i ? "n" : "N"}ode ${label}`));
}

/** Returns “1 node” or “3 nodes”. */
export const count = (/** @type {number} */ number, /** @type {string} */ thing) => `${number} ${thing}${number === 1 ? "" : "s"}`;
