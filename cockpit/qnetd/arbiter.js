// @ts-check
import { $, act, batched, cockpit, fact, fix, h, redraw, reloadWith, report, starts, withPort } from "./page.js";
import { because, count, label, nodes as nodesText, read, unique } from "./model.js";
import { draw } from "./picture.js";
/** @typedef {import("./model.js").Cluster} Cluster */
/** @typedef {import("./model.js").Fate} Fate */

const NAME = "org.corosync.Qnetd1", ROOT = "/org/corosync/Qnetd1", MANAGER = `${NAME}.Manager`;
const DAY = 86_400_000;
const MAX_PROBLEMS = 2;
const NO_TLS = "no TLS";

reloadWith(NAME);
const client = cockpit.dbus(NAME, { bus: "system" });
const manager = client.proxy(MANAGER, ROOT);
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

/** Whether the objects have been read. */
let isLoaded = false;
/** @type {Cluster[]} worst first */
let fleet = [];
/** @type {{cluster: string, partitions: number[][], apart: number[], outcome?: any, error?: string}|null} simulated split */
let whatIf = null;

/** Returns the chosen cluster. Wide windows have room for the worst one until the user chooses. */
function selected() {
    const name = cockpit.location.path[0];
    return name ? fleet.find(cluster => cluster.name === name) : matchMedia("(min-width: 50rem)").matches ? fleet[0] : undefined;
}

const update = batched(() => {
    $("arbiter").hidden = !manager.valid;
    $("start").hidden = manager.valid;
    if (!manager.valid) {
        $("server").textContent = "corosync-qnetd is not running, or its D-Bus interface is disabled.";
        showProblems();
        return;
    }
    /** @type {Map<string, any[]>} */
    const members = new Map();
    for (const node of nodes.values()) members.set(node.Cluster, [...members.get(node.Cluster) ?? [], node]);
    fleet = [...clusters.values()].filter(cluster => members.has(cluster.Name))
            .map(cluster => read(cluster, members.get(cluster.Name) ?? [], manager.Tls !== "off"))
            .sort((a, b) => a.rank - b.rank || order.compare(a.name, b.name));
    const size = `${count(fleet.length, "cluster")}, ${count(manager.ConnectedNodes, "node")}`;
    $("server").textContent = `${size} · listening on ${endpoint(manager.Listen)} · version ${manager.Version}`;
    showProblems();
    showAlerts();
    showFleet();
    showCluster();
});

/**
 * States of the clusters for which the problems were last read.
 * @type {string|undefined}
 */
let examined;
let isExamining = false;

/** Shows the findings of the command `status`. Reads them again when a cluster has changed its state. */
async function showProblems() {
    const levels = [...clusters.values()].map(cluster => cluster.HealthLevel);
    const states = String([fleet.map(cluster => cluster.name + cluster.state), levels, manager.LostClusters]);
    if (isExamining || states === examined) return;
    [examined, isExamining] = [states, true];
    /** @type {{findings?: {code: string, text: string, remedy: string}[]}} */
    const { findings = [] } = await report("corosync-qnetd-tool", "status");
    isExamining = false;
    const problems = findings.filter(({ code, remedy }) => remedy && code !== "no-permission").slice(0, MAX_PROBLEMS);
    redraw($("problems"), problems, ({ text, remedy }) => h("li", {}, text, fix(remedy)));
    showProblems();
}

function showAlerts() {
    /** @type {[string, number][]} */
    const certificates = manager.Certificates ?? [];
    const day = (/** @type {number} */ micros) => new Date(micros / 1000).toLocaleDateString(undefined, { dateStyle: "medium" });
    const plain = fleet.filter(cluster => cluster.plain).length;
    const alerts = certificates.filter(([, end]) => end / 1000 < Date.now() + 30 * DAY)
            .map(([subject, end]) => `The certificate ${subject} expires on ${day(end)}. To see what to do, run corosync-qnetd-tool doctor.`);
    if (manager.Tls === "off") alerts.push("TLS is off, so anyone who can reach this arbiter can impersonate a node.");
    redraw($("alerts"), alerts, text => h("li", {}, text));
    $("plain").hidden = !plain;
    $("plain-count").textContent = `${count(plain, "cluster")} with unprotected connections: some nodes do not use TLS.`;
    $("certificates").hidden = !certificates.length;
    redraw($("ends"), certificates, ([subject, end]) => fact(subject, `until ${day(end)}`));
}

function showFleet() {
    const wanted = /** @type {HTMLInputElement} */ ($("filter")).value.toLowerCase();
    const current = selected();
    document.body.classList.toggle("chosen", !!cockpit.location.path[0]);
    const rows = fleet.map(cluster => {
        const { name, partitions, rank, state, plain } = cluster;
        return { name, partitions, rank, state: plain ? `${state}, ${NO_TLS}` : state, isCurrent: cluster === current };
    }).filter(({ name, state }) => `${name} ${state}`.toLowerCase().includes(wanted));
    $("empty").hidden = rows.length > 0 || !fleet.length;
    $("filter").hidden = !fleet.length;
    $("first").hidden = fleet.length > 0 || manager.LostClusters?.length > 0 || !isLoaded;
    redraw($("clusters"), rows, ({ name, partitions, rank, state, isCurrent }) => {
        const groups = partitions.map(({ members, fate }) => h("span", { className: `group ${fate}` },
            ...members.map(({ connected }) => h("i", { className: connected ? "" : "apart" }))));
        const link = h("a", { href: `#/${encodeURIComponent(name)}`, className: `rank${rank}` },
            h("b", {}, name), h("span", { className: "state" }, state), h("span", { className: "groups" }, ...groups));
        link.dataset.key = name;
        if (isCurrent) link.setAttribute("aria-current", "true");
        return h("li", {}, link);
    });
}

function showCluster() {
    const cluster = selected();
    $("cluster").hidden = !cluster;
    if (!cluster) return;
    if (whatIf?.cluster !== cluster.name) whatIf = null;
    const { partitions, outcome, error } = whatIf ? simulated(whatIf, cluster) : { ...cluster, outcome: null, error: null };
    $("name").textContent = cluster.name;
    $("what-if").textContent = whatIf ? "End simulation" : "What if…";
    $("cluster").classList.toggle("simulated", !!whatIf);
    $("hint").hidden = !whatIf;
    $("details").hidden = !!whatIf;
    const room = $("picture").clientWidth;
    redraw($("picture"), [[partitions, room, !!whatIf]], () => draw(partitions, room, whatIf ? move : undefined));
    // Not set again while it is the same: screen readers would repeat it.
    const why = !whatIf ? cluster.why : error ?? (outcome ? wouldBe(cluster, partitions, outcome) : "…");
    redraw($("why"), [why], text => h("span", {}, text));
    const rows = cluster.nodes.map(node => [node.Cluster, node.NodeId, cluster.names[node.NodeId], node.Address, node.Protection, node.Heuristics]);
    redraw($("nodes"), rows, ([name, id, host, address, protection, heuristics]) => {
        const button = h("button", { type: "button", title: "Close the connection. The node may reconnect." }, "Disconnect");
        button.dataset.key = `disconnect ${id}`;
        button.addEventListener("click", () => act(NAME, ROOT, MANAGER, "DisconnectNode", [name, id]));
        return h("tr", {}, h("td", {}, host ? `${host} (${id})` : String(id)), h("td", {}, endpoint(address)), h("td", { className: protection }, PROTECTION[protection]),
                 h("td", { className: heuristics }, HEURISTICS[heuristics]), h("td", {}, button));
    });
    showHistory(cluster);
}

/** Shortens the address of an IPv4 client of an IPv6 socket. */
const ip = (/** @type {string} */ address) => address.replace(/^::ffff:(?=.*\.)/, "");

/** Formats `host:port` of the daemon, in which an IPv6 address has no brackets. */
const endpoint = (/** @type {string} */ address) => ip(address).replace(/^(.*):(\d+)$/, (_, host, port) => withPort(host, port));

/** @type {Record<string, string>} */
const PROTECTION = { plain: "no TLS", encrypted: "TLS, no certificate", verified: "TLS, certificate verified" };
/** @type {Record<string, string>} */
const HEURISTICS = { undefined: "–", pass: "passed", fail: "failed" };
/** @type {Record<string, string>} */
const TRIGGER = {
    config: "reported its configuration", membership: "reported its membership", quorum: "reported its quorum",
    heuristics: "reported its heuristics", question: "asked for its vote", confirmed: "confirmed its vote", left: "disconnected",
};
let historyOf = "";

/** Lists the latest decisions with a new result. */
async function showHistory(/** @type {Cluster} */ cluster) {
    const state = JSON.stringify([cluster.name, cluster.partitions, cluster.why]);
    if (state === historyOf) return;
    historyOf = state;
    const [json] = await client.call(ROOT, MANAGER, "History", [cluster.name]).catch(() => ['{"decisions": []}']);
    if (state !== historyOf) return;
    let last = "";
    const named = (/** @type {number} */ id) => label(cluster.names, id);
    const changes = JSON.parse(json).decisions.flatMap((/** @type {any} */ { at_ms, trigger, node, finding }) => {
        const result = finding.seen === "partition" ? `${nodesText(finding.nodes.map(named))} (${finding.reason})` : "No node";
        if (!["partition", "nobody"].includes(finding.seen) || result === last) return [];
        last = result;
        return [[at_ms, `${result}, after ${node ? `${cluster.names[node] ?? `node ${node}`} ${TRIGGER[trigger]}` : "a deadline"}`]];
    });
    redraw($("history"), changes.slice(-8).reverse(), (/** @type {[number, string]} */ [at, text]) => entry(at, text));
}

const entry = (/** @type {number} */ at, /** @type {(Node|string)[]} */ ...text) =>
    h("li", {}, h("time", {}, new Date(at).toLocaleTimeString()), h("span", {}, ...text));

/** Returns the simulated partitions in the form of the real ones. */
function simulated(/** @type {NonNullable<typeof whatIf>} */ { partitions, apart, outcome, error }, /** @type {Cluster} */ { names }) {
    const fate = (/** @type {number[]} */ ids) => /** @type {Fate} */ (ids.every(id => apart.includes(id)) ? "silent"
        : ids.some(id => outcome?.ack.includes(id)) ? "vote" : ids.some(id => outcome?.nack.includes(id)) ? "refused" : "waiting");
    const members = (/** @type {number[]} */ ids) => ids.map(id => ({ id, label: label(names, id), connected: !apart.includes(id) }));
    return { partitions: partitions.map(ids => ({ members: members(ids), fate: fate(ids) })), outcome, error };
}

/** @param {Cluster} cluster @param {import("./model.js").Partition[]} partitions @param {any} outcome */
function wouldBe({ name, names }, partitions, { finding }) {
    const reason = { "not-judged": "test", partition: finding.reason }[/** @type {string} */ (finding.seen)] ?? finding.seen;
    const own = [...clusters.values()].find(one => one.Name === name);
    return because(partitions.filter(partition => partition.fate === "vote"), reason, own, names, "would have");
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
    /** @type {NonNullable<typeof whatIf>} */
    const asked = whatIf = { cluster, partitions, apart, outcome: whatIf?.outcome };
    try {
        const [json] = await client.call(ROOT, MANAGER, "WhatIf", [cluster, partitions.join("/"), apart.join()]);
        asked.outcome = JSON.parse(json).outcome;
    } catch (error) {
        asked.outcome = null;
        asked.error = /** @type {any} */ (error).message;
    }
    if (whatIf === asked) showCluster();
}

$("what-if").addEventListener("click", () => {
    const cluster = selected();
    if (whatIf || !cluster) {
        whatIf = null;
        update();
        return;
    }
    // Stay at this cluster, even if another one becomes the worst.
    cockpit.location.go([cluster.name]);
    const members = cluster.partitions.flatMap(partition => partition.members);
    simulate(cluster.name, cluster.partitions.map(partition => partition.members.map(member => member.id)),
             members.filter(member => !member.connected).map(member => member.id));
});
starts("corosync-qnetd");
$("filter").addEventListener("input", update);
$("show-plain").addEventListener("click", () => {
    /** @type {HTMLInputElement} */ ($("filter")).value = NO_TLS;
    cockpit.location.go([]);
    update();
});
$("reload").addEventListener("click", () => act(NAME, ROOT, MANAGER, "ReloadCertificates", []));

/**
 * Returns the name of a node, or its id.
 * @param {string} cluster
 * @param {number} id
 */
const named = (cluster, id) => label(unique([...clusters.values()].find(one => one.Name === cluster)?.NodeNames), id);

/**
 * Texts of the signals, by name.
 * @type {Record<string, (...args: any[]) => string>}
 */
const EVENTS = {
    PartitionChosen: (cluster, ids, reason) => `${nodesText(ids.map((/** @type {number} */ id) => named(cluster, id)))} may have the vote (${reason})`,
    NodeConnected: (cluster, node, address) => `${nodesText([named(cluster, node)])} connected from ${ip(address)}`,
    NodeDisconnected: (cluster, node, _address, reason) => `${nodesText([named(cluster, node)])} disconnected (${reason})`,
    HeuristicsChanged: (cluster, node, _old, now) => `${nodesText([named(cluster, node)])}: heuristics ${now}`,
    ClusterGone: () => "The last node disconnected",
};
/**
 * Texts of the signals that are not about a cluster.
 * @type {Record<string, (...args: any[]) => string>}
 */
const OTHERS = {
    ClientRejected: (address, cluster, reason) => `Client ${ip(address)} was rejected (${reason})${cluster && `, cluster ${cluster}`}`,
    CertificateExpiring: subject => `The certificate ${subject} expires soon`,
    CertificatesReloaded: () => "The certificates were reloaded",
    CertificatesKept: () => "The certificates could not be reloaded, so the old ones remain in use",
    EventsMissed: number => `${count(number, "event")} missed`,
};
/** @param {string} _path @param {string} _type @param {string} signal @param {any[]} args */
function addEvent(_path, _type, signal, args) {
    if (!EVENTS[signal] && !OTHERS[signal]) return;
    const about = OTHERS[signal] ? [OTHERS[signal](...args)]
        : [h("a", { href: `#/${encodeURIComponent(args[0])}` }, args[0]), ` · ${EVENTS[signal](...args)}`];
    $("events").querySelector(".none")?.remove();
    $("events").prepend(entry(args.at(-1)?.time?.v / 1000 || Date.now(), ...about));
    while ($("events").children.length > 50) $("events").lastElementChild?.remove();
}
client.subscribe({ path: ROOT, interface: MANAGER }, addEvent);

/**
 * Stores the properties of an object.
 * @param {string} path
 * @param {Record<string, Record<string, {v: any}>>} interfaces
 */
function store(path, interfaces) {
    for (const [type, properties] of Object.entries(interfaces)) {
        const values = Object.entries(properties).map(([name, { v }]) => [name, v]);
        KINDS[type]?.set(path, { ...KINDS[type].get(path), ...Object.fromEntries(values) });
    }
}
/** @type {Record<string, (path: string, args: any[]) => void>} */
const CHANGES = {
    PropertiesChanged: (path, [type, changed]) => { if (KINDS[type]?.has(path)) store(path, { [type]: changed }); },
    InterfacesAdded: (_, [path, interfaces]) => store(path, interfaces),
    InterfacesRemoved: (_, [path, types]) => types.forEach((/** @type {string} */ type) => KINDS[type]?.delete(path)),
};
client.subscribe({ path_namespace: ROOT }, (/** @type {string} */ path, /** @type {string} */ _, /** @type {string} */ signal, /** @type {any[]} */ args) => {
    CHANGES[signal]?.(path, args);
    update();
});
// One call for all objects: Cockpit's own proxies ask for each of them.
client.call(ROOT, "org.freedesktop.DBus.ObjectManager", "GetManagedObjects", []).then((/** @type {any[]} */ [objects]) => {
    for (const [path, interfaces] of Object.entries(objects)) store(path, interfaces);
    isLoaded = true;
    update();
}, () => {});
manager.addEventListener("changed", update);
cockpit.addEventListener("locationchanged", update);
addEventListener("resize", update);
update();
