// @ts-check
import { dropObsoleteErrors, onAction, onStart } from "./actions.js";
import { addEvent, refusedNodes } from "./events.js";
import { readHistory, showEntries } from "./history.js";
import { Daemon, isAdministrator, report, values } from "./host.js";
import {
    $, cockpit, count, fact, h, queued, redraw, showSentences, showText, timeText, withPort,
} from "./page.js";
import { absent, absentStates, label, read } from "./model.js";
import { draw } from "./picture.js";
import { showFindings } from "./problems.js";
import { isNarrow, keepInView } from "./scrolling.js";
import { Source, update } from "./source.js";
/** @typedef {import("./model.js").Cluster} Cluster */
/** @typedef {import("./model.js").Fate} Fate */

const NAME = "org.corosync.Qnetd1", ROOT = "/org/corosync/Qnetd1", MANAGER = `${NAME}.Manager`;
const TOOL = "corosync-qnetd-tool";
const DAY = 86_400_000;
const MAX_PROBLEMS = 2;
const NO_TLS = "no TLS";
/** Age at which the command `clusters` runs again. It is slow, because it reads the history. */
const KNOWN_MS = 30_000;

const daemon = new Daemon("corosync-qnetd", NAME, ROOT, onSignal, readManager);
/** @type {any} properties of the manager, unless the daemon is not running or does not respond */
let manager;
/**
 * Report of the command `status`. It has no verdicts without administrative access.
 * @type {{listen?: string, sentences?: string[], clusters?: {name: string, sentence: string}[],
 *   lost_clusters?: {name: string, state: string}[],
 *   muted_clusters?: {name: string, until_ms: number}[],
 *   history_gap?: unknown,
 *   findings?: {code: string, text: string, remedy: string, cluster?: string}[]}}
 */
let status = {};
/**
 * The clusters in the arbiter's certificates and files, which only an administrator can read.
 * @type {Source<{name: string, state: string}[]>}
 */
const known = new Source(
    async () => (await report(TOOL, "clusters")).clusters ?? [], isAdministrator);
/**
 * Properties of the clusters, by object path.
 * @type {Map<string, any>}
 */
const clusters = new Map();
/**
 * Properties of the connected nodes, by object path.
 * @type {Map<string, any>}
 */
const nodes = new Map();
/** @type {Record<string, Map<string, any>>} */
const KINDS = { [`${NAME}.Cluster`]: clusters, [`${NAME}.Node`]: nodes };

const order = new Intl.Collator(undefined, { numeric: true });

/** @type {Cluster[]} worst first */
let fleet = [];
/**
 * @typedef {{cluster: string, partitions: number[][], apart: number[], outcome?: any,
 *   why?: string}} Simulation
 */
/** @type {Simulation|null} */
let whatIf = null;

/**
 * Returns the name of the cluster in the page's address. It is an option, because Cockpit would
 * resolve a name such as `..` in the path.
 * @returns {string|undefined}
 */
const chosen = () => cockpit.location.options.cluster;

/** Returns the cluster to show. Only the address selects it, so it never changes under the user. */
const selected = () => fleet.find(cluster => cluster.name === chosen());

/** Whether the page has listed a cluster since it was opened. */
let hasHadClusters = false;

/** Returns the connected and the absent clusters, worst first. */
function readFleet() {
    /** @type {Map<string, any[]>} */
    const members = new Map();
    for (const node of nodes.values()) members.set(node.Cluster, [...members.get(node.Cluster) ?? [], node]);
    const connected = [...clusters.values()].filter(cluster => members.has(cluster.Name))
            .map(cluster => read(cluster, members.get(cluster.Name) ?? [], manager.Tls !== "off"));
    const ofTools = [...known.value ?? [], ...status.lost_clusters ?? []];
    const others = [...absentStates(manager.AbsentClusters ?? [], ofTools)]
            .filter(([name]) => !members.has(name))
            .map(([name, state]) => absent(name, state));
    return [...connected, ...others]
            .sort((a, b) => a.rank - b.rank || order.compare(a.name, b.name));
}

function show() {
    manager = daemon.facts;
    status = daemon.status.value ?? {};
    if (manager && isAdministrator()) known.refreshIfOlder(KNOWN_MS);
    fleet = manager ? readFleet() : [];
    if (fleet.length && !hasHadClusters) {
        hasHadClusters = true;
        // A wide window has room for the worst cluster, so the page opens with it.
        const [{ name }] = fleet;
        if (chosen() === undefined && !isNarrow()) cockpit.location.replace([], { cluster: name });
    }
    const size = `${count(fleet.length, "cluster")}, ${count(nodes.size, "node")}`;
    showText($("daemon"), manager
        ? `${size} · listening on ${endpoint(manager.Listen)} · version ${manager.Version}`
        : daemon.absence());
    $("start").hidden = daemon.state !== "stopped" || !!status.listen;
    $("arbiter").hidden = false;
    $("fleet").hidden = $("live").hidden = !manager;
    keepInView(chosen(), () => {
        showStatus();
        showAlerts();
        showFleet();
        showCluster();
        showHistory();
    });
    if (toDisconnect && !isConnected(toDisconnect)) dialog.close();
    dropObsoleteErrors();
}

/**
 * Reads the manager. Signals keep the other objects current, unless some were missed.
 * @param {boolean} hasMissedSignals
 * @returns {Promise<any>}
 */
async function readManager(hasMissedSignals) {
    // This call comes first, because it could time out while Cockpit digests many objects.
    const properties = await daemon.properties("Manager");
    if (hasMissedSignals) {
        // Unlike `await`, Cockpit's `then` runs before the signals that follow the reply.
        await daemon.call("org.freedesktop.DBus.ObjectManager", "GetManagedObjects")
                .then(([objects]) => replaceObjects(objects));
    }
    return properties;
}

function refresh() {
    daemon.refresh();
    history.refresh();
    simulateAgain();
}

/** Shows the verdict and the problems, starting with those of the chosen cluster. */
function showStatus() {
    const { sentences = [], findings = [], clusters = [], lost_clusters: lost = [] } = status;
    // Without clusters, the verdict only says how to add one.
    showSentences($("summary"), manager && !clusters.length && !lost.length ? [] : sentences);
    const isOwn = (/** @type {{cluster?: string}} */ { cluster }) =>
        Number(!!cluster && cluster === chosen());
    const problems = [...findings.filter(({ remedy }) => remedy), ...refusedNodes()]
            .sort((a, b) => isOwn(b) - isOwn(a));
    const others = problems.splice(MAX_PROBLEMS);
    showFindings($("problems"), problems, others, count(others.length, "more problem"));
}

function showAlerts() {
    /** @type {[string, number][]} */
    const certificates = manager?.Certificates ?? [];
    const day = (/** @type {number} */ micros) => new Date(micros / 1000).toLocaleDateString(undefined, { dateStyle: "medium" });
    const plain = fleet.filter(cluster => cluster.plain).length;
    const alerts = certificates.filter(([, end]) => end / 1000 < Date.now() + 30 * DAY)
            .map(([subject, end]) => `The certificate ${subject} expires on ${day(end)}. To see what to do, run corosync-qnetd-tool doctor.`);
    if (manager?.Tls === "off") {
        alerts.push("TLS is off, so anyone who can reach this arbiter can impersonate a node.");
    }
    for (const { name, until_ms } of status.muted_clusters ?? []) {
        alerts.push(`This host's email about cluster ${name} is muted until ${timeText(until_ms)}.`);
    }
    redraw($("alerts"), alerts, text => h("li", {}, text));
    $("plain").hidden = !plain;
    $("plain-count").textContent = `${count(plain, "cluster")} with unprotected connections: some nodes do not use TLS.`;
    $("certificates").hidden = !certificates.length;
    redraw($("ends"), certificates, ([subject, end]) => fact(subject, `until ${day(end)}`));
}

const addressOf = (/** @type {string} */ cluster) => `#/?cluster=${encodeURIComponent(cluster)}`;

function showFleet() {
    const wanted = /** @type {HTMLInputElement} */ ($("filter")).value.toLowerCase();
    const current = selected();
    document.body.classList.toggle("chosen", chosen() !== undefined);
    const rows = fleet.map(cluster => {
        const { name, partitions, rank, state, plain } = cluster;
        return { name, partitions, rank, state: plain ? `${state}, ${NO_TLS}` : state, isCurrent: cluster === current };
    }).filter(({ name, state }) => `${name} ${state}`.toLowerCase().includes(wanted));
    $("empty").hidden = rows.length > 0 || !fleet.length;
    $("filter").hidden = !fleet.length;
    $("first").hidden = hasHadClusters || isAdministrator() && !known.value;
    redraw($("clusters"), rows, ({ name, partitions, rank, state, isCurrent }) => {
        const groups = partitions.map(({ members, fate }) => h("span", { className: `group ${fate}` },
            ...members.map(({ connected }) => h("i", { className: connected ? "" : "apart" }))));
        const link = h("a", { href: addressOf(name), className: `rank${rank}` },
            h("b", {}, name), h("span", { className: "state" }, state), h("span", { className: "groups" }, ...groups));
        link.dataset.key = name;
        if (isCurrent) link.setAttribute("aria-current", "true");
        return h("li", {}, link);
    });
}

function showCluster() {
    const cluster = selected();
    $("cluster").hidden = !cluster;
    $("unknown").hidden = !manager || !!cluster || chosen() === undefined;
    if (!cluster) return;
    const isLost = !cluster.nodes.length;
    if (whatIf?.cluster !== cluster.name || isLost) whatIf = null;
    const partitions = whatIf ? simulated(whatIf, cluster) : cluster.partitions;
    $("name").textContent = cluster.name;
    $("what-if").textContent = whatIf ? "End simulation" : "What if…";
    $("cluster").classList.toggle("simulated", !!whatIf);
    $("hint").hidden = !whatIf;
    $("details").hidden = !!whatIf || isLost;
    $("what-if").hidden = $("picture").hidden = isLost;
    const verdict = status.clusters?.find(({ name }) => name === cluster.name)?.sentence;
    showSentences($("verdict"), verdict && !whatIf && !isLost ? [verdict] : []);
    const room = $("picture").clientWidth;
    redraw($("picture"), isLost ? [] : [[partitions, room, !!whatIf]],
           () => draw(partitions, room, whatIf ? move : undefined));
    showText($("why"), whatIf ? whatIf.why ?? "…" : cluster.why);
    const rows = cluster.nodes.map(node => [node.Cluster, node.NodeId, cluster.names[node.NodeId], node.Address, node.Protection, node.Heuristics]);
    redraw($("nodes"), rows, ([name, id, host, address, protection, heuristics]) => {
        const button = h("button", { type: "button" }, "Disconnect…");
        button.dataset.key = `disconnect ${id} of ${name}`;
        button.addEventListener("click",
                                () => confirmDisconnect({ cluster: name, id, address, host }));
        return h("tr", {}, h("td", {}, host ? `${host} (${id})` : String(id)), h("td", {}, endpoint(address)), h("td", { className: protection }, PROTECTION[protection]),
                 h("td", { className: heuristics }, HEURISTICS[heuristics]), h("td", {}, button));
    });
}

/** @typedef {{cluster: string, id: number, address: string, host?: string}} Connection */

const dialog = /** @type {HTMLDialogElement} */ ($("confirm"));
/** @type {Connection|null} the subject of the open dialog */
let toDisconnect = null;

const isConnected = (/** @type {Connection} */ { cluster, id, address }) =>
    !!manager && [...nodes.values()].some(node =>
        node.Cluster === cluster && node.NodeId === id && node.Address === address);

const describe = (/** @type {Connection} */ { cluster, id, host }) =>
    `${host ? `${host} (node ${id})` : `node ${id}`} of cluster "${cluster}"`;

/** Opens the dialog that asks whether to close a connection. */
function confirmDisconnect(/** @type {Connection} */ connection) {
    toDisconnect = connection;
    $("question").textContent = `Disconnect ${describe(connection)}?`;
    dialog.showModal();
}

async function disconnect() {
    const connection = toDisconnect;
    if (!connection) return;
    await daemon.command(MANAGER, "DisconnectNode", connection.cluster, connection.id);
    if (connection === toDisconnect) dialog.close();
    return `Disconnected ${describe(connection)}. The node may have reconnected already.`;
}

/** Shortens the address of an IPv4 client of an IPv6 socket. */
const ip = (/** @type {string} */ address) => address.replace(/^::ffff:(?=.*\.)/, "");

/** Formats `host:port` of the daemon, in which an IPv6 address has no brackets. */
const endpoint = (/** @type {string} */ address) => ip(address).replace(/^(.*):(\d+)$/, (_, host, port) => withPort(host, port));

/** @type {Record<string, string>} */
const PROTECTION = { plain: "no TLS", encrypted: "TLS, no certificate", verified: "TLS, certificate verified" };
/** @type {Record<string, string>} */
const HEURISTICS = { undefined: "–", pass: "passed", fail: "failed" };

/**
 * The lasting history. With limited access, the daemon's latest decisions replace it.
 * @type {Source<import("./history.js").History>}
 */
const history = new Source(async () => {
    const name = chosen();
    const operands = name === undefined ? [] : [name];
    if (isAdministrator()) return readHistory(TOOL, status.history_gap, ...operands);
    return { entries: manager && name !== undefined ? await decisions(name) : [], hasOlder: false };
}, () => [chosen(), isAdministrator() ? "file" : !!manager]);

function showHistory() {
    const name = chosen();
    $("past").hidden = !isAdministrator() && !(manager && name !== undefined);
    $("own").hidden = !isAdministrator() || name === undefined;
    const kind = isAdministrator() ? "History of" : "Latest decisions about";
    $("history-title").textContent = `${kind} ${name ?? "this arbiter"}`;
    history.refreshIfOlder(Infinity);
    showEntries(history);
}

/** Returns the latest decisions with a new result, newest first. */
async function decisions(/** @type {string} */ cluster) {
    // The daemon knows no decisions about a cluster that was lost before it started.
    const [json] = await daemon.call(MANAGER, "History", cluster).catch(() => ["{}"]);
    /** @type {{decisions?: {at_ms: number, finding: {seen: string}}[], sentences?: string[]}} */
    const { decisions = [], sentences = [] } = JSON.parse(json);
    const results = decisions
            .map(({ at_ms, finding }, i) => ({ at_ms, finding, sentences: [sentences[i] ?? ""] }))
            .filter(({ finding }) => ["partition", "nobody"].includes(finding.seen));
    const resultOf = (/** @type {number} */ i) => JSON.stringify(results[i]?.finding);
    return results.filter((_, i) => resultOf(i) !== resultOf(i - 1)).slice(-8).reverse();
}

/**
 * Returns the simulated partitions in the form of the real ones.
 * @param {Simulation} simulation
 * @param {Cluster} cluster
 */
function simulated({ partitions, apart, outcome }, { names }) {
    const fate = (/** @type {number[]} */ ids) => /** @type {Fate} */ (ids.every(id => apart.includes(id)) ? "silent"
        : ids.some(id => outcome?.ack.includes(id)) ? "vote" : ids.some(id => outcome?.nack.includes(id)) ? "refused" : "waiting");
    const members = (/** @type {number[]} */ ids) => ids.map(id => ({ id, label: label(names, id), connected: !apart.includes(id) }));
    return partitions.map(ids => ({ members: members(ids), fate: fate(ids) }));
}

/**
 * Moves a node of the simulated split.
 * @param {number} id
 * @param {import("./picture.js").Move} to
 */
function move(id, to) {
    if (!whatIf) return;
    let { apart } = whatIf;
    const from = whatIf.partitions.findIndex(ids => ids.includes(id));
    const partitions = whatIf.partitions.map(ids => ids.filter(other => other !== id));
    if (to === "contact") {
        apart = apart.includes(id) ? apart.filter(other => other !== id) : [...apart, id];
        partitions[from].push(id);
    } else {
        let index = typeof to === "number" ? to : to === "left" ? from - 1 : from + 1;
        // A node that is alone cannot get further away, so a click on it returns it to the first partition.
        if (to === "next" && index === partitions.length && !partitions[from].length) index = 0;
        if (index < 0) partitions.unshift([id]);
        else (partitions[index] ??= []).push(id);
    }
    simulate(whatIf.cluster, partitions.filter(ids => ids.length).map(ids => ids.sort((a, b) => a - b)), apart);
}

/**
 * Asks the arbiter who would have the vote.
 * @param {string} cluster
 * @param {number[][]} partitions
 * @param {number[]} apart
 */
async function simulate(cluster, partitions, apart) {
    /** @type {Simulation} */
    const asked = whatIf = { ...whatIf, cluster, partitions, apart };
    try {
        const split = [partitions.join("/"), apart.join()];
        const [json] = await daemon.call(MANAGER, "WhatIf", cluster, ...split);
        const { outcome, sentences = [] } = JSON.parse(json);
        asked.outcome = outcome;
        asked.why = sentences.join(" ");
    } catch (error) {
        asked.outcome = null;
        asked.why = /** @type {any} */ (error).message;
    }
    if (whatIf === asked) showCluster();
}

/** The prediction also depends on the heuristics and on which partition has the vote now. */
const simulateAgain = queued(async () => {
    if (whatIf) await simulate(whatIf.cluster, whatIf.partitions, whatIf.apart);
});

$("what-if").addEventListener("click", () => {
    const cluster = selected();
    if (whatIf || !cluster) {
        whatIf = null;
        update();
        return;
    }
    const members = cluster.partitions.flatMap(partition => partition.members);
    simulate(cluster.name, cluster.partitions.map(partition => partition.members.map(member => member.id)),
             members.filter(member => !member.connected).map(member => member.id));
});
onStart(daemon);
onAction("reload", {
    running: "Reloading…",
    subject: () => [manager?.InstanceId, manager?.Certificates],
    perform: async () => {
        await daemon.command(MANAGER, "ReloadCertificates");
        return "The arbiter is reloading its certificates. The live events show the result.";
    },
});
onAction("disconnect", {
    running: "Disconnecting…",
    subject: () => toDisconnect,
    perform: disconnect,
    resultAfter: $("details"),
});
$("cancel").addEventListener("click", () => dialog.close());
dialog.addEventListener("close", () => {
    // The event comes later, when the dialog may already be open again.
    if (!dialog.open) toDisconnect = null;
    dropObsoleteErrors();
});
$("filter").addEventListener("input", update);
$("show-plain").addEventListener("click", () => {
    /** @type {HTMLInputElement} */ ($("filter")).value = NO_TLS;
    cockpit.location.go([]);
    update();
});

/**
 * Stores the properties of an object.
 * @param {string} path
 * @param {Record<string, Record<string, {v: any}>>} interfaces
 */
function store(path, interfaces) {
    for (const [type, properties] of Object.entries(interfaces)) {
        KINDS[type]?.set(path, { ...KINDS[type].get(path), ...values(properties) });
    }
}

function replaceObjects(/** @type {Record<string, any>} */ objects) {
    clusters.clear();
    nodes.clear();
    for (const [path, interfaces] of Object.entries(objects)) store(path, interfaces);
}

/** @type {Record<string, (path: string, args: any[]) => void>} */
const CHANGES = {
    PropertiesChanged: (path, [type, changed]) => { if (KINDS[type]?.has(path)) store(path, { [type]: changed }); },
    InterfacesAdded: (_, [path, interfaces]) => store(path, interfaces),
    InterfacesRemoved: (_, [path, types]) => types.forEach((/** @type {string} */ type) => KINDS[type]?.delete(path)),
};

/** @param {string} path @param {string} type @param {string} signal @param {any[]} args */
function onSignal(path, type, signal, args) {
    if (type === MANAGER) addEvent(signal, args);
    else CHANGES[signal]?.(path, args);
    update();
    refresh();
}

cockpit.addEventListener("locationchanged", () => {
    dialog.close();
    update();
});
addEventListener("resize", update);
daemon.follow(refresh, show);
