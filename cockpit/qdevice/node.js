// @ts-check
import {
    $, Daemon, act, fact, fix, h, queued, readHistory, redraw, report, showEntries, showSentences,
    starts, withPort,
} from "./page.js";
/** @typedef {{severity: string, code?: string, text: string, remedy?: string}} Finding */

const NAME = "org.corosync.Qdevice1", ROOT = "/org/corosync/Qdevice1";
const TOOL = "corosync-qdevice-tool";
const RETRY_MS = 15_000;

/** @type {Record<string, string>} */
const HEURISTICS = { undefined: "not run yet, or disabled", pass: "passed", fail: "failed" };

const daemon = new Daemon("corosync-qdevice", NAME, ROOT, refresh);
/** @type {any} properties of the daemon, or null if it is not running */
let device = null;
/** @type {any} report of the command `status`, which is complete only for an administrator */
let status = {};
/** @type {string|undefined} when heuristics run, which only an administrator can find out */
let heuristicsMode;

function refresh() {
    readDaemon();
    readStatus();
    showHistory();
}

const readDaemon = queued(() => daemon.read(async () => {
    const parts = ["Manager", "Net", "Heuristics"].map(part => daemon.properties(part));
    device = Object.assign({}, ...await Promise.all(parts));
    const { NodeName: name, NodeId: id, Cluster, Version } = device;
    const node = name ? `${name} (node ${id})` : `Node ${id}`;
    $("daemon").textContent = `${node} of cluster ${Cluster} · version ${Version}`;
    showState();
}, () => {
    device = null;
    $("daemon").textContent =
        "corosync-qdevice is not running, or its D-Bus interface is disabled.";
    showState();
}));

/** The parts of `status` that were current when the doctor was last started. */
let examined = "";

const readStatus = queued(async () => {
    status = await report(TOOL, "status");
    showState();
    const { sentences, findings, nodes, arbiters } = status;
    // Every attempt to connect changes the state of an arbiter and the wording of its failure.
    const links = (/** @type {any[]} */ (arbiters ?? [])).map(({ state, vote_text }) =>
        [state === "connected", vote_text]);
    const codes = (/** @type {Finding[]} */ (findings ?? [])).map(({ code }) => code);
    const state = JSON.stringify([sentences, codes, nodes, links]);
    if (state === examined) return;
    examined = state;
    startExamination();
});

/** Shows what `status` says. Without access to it, shows what the daemon says on D-Bus. */
function showState() {
    const hasStatus = typeof status.quorate === "boolean";
    $("state").hidden = !hasStatus && !device;
    const isQuorate = hasStatus ? status.quorate : device?.Quorum === "quorate";
    $("quorum").className = isQuorate ? "good" : "bad";
    $("quorum").textContent = isQuorate ? "Quorate" : "No quorum";
    showSentences($("verdict"), hasStatus ? status.sentences : []);
    // An administrator finds the cause among the problems, with a better fix than the daemon's.
    const [, cause, remedy] = !hasStatus && device ? device.Health : [];
    $("why").textContent = cause ? `${cause}.` : "";
    redraw($("cure"), remedy ? [remedy] : [], fix);
    showTable($("members"), (status.nodes ?? []).map(memberCells));
    showTable($("arbiters"), (status.arbiters ?? []).map(arbiterCells));
    redraw($("facts"), device ? facts() : [], ([name, value]) => fact(name, value));
    // Without the mode, only a result shows that heuristics are on.
    const areOff = heuristicsMode ? heuristicsMode === "off" : device?.Result === "undefined";
    $("run").hidden = !device || areOff;
}

/** Returns the names and values of the daemon's facts that no table shows. */
function facts() {
    const { Host, Port, Connected, Algorithm, Result } = device;
    const arbiter = `${withPort(Host, Port)}, ${Connected ? "connected" : "not connected"}`;
    return [
        ...status.arbiters?.length ? [] : [["Arbiter", arbiter]],
        ["Algorithm", Algorithm],
        ["Heuristics", heuristicsMode === "off" ? "off" : HEURISTICS[Result] ?? Result],
    ];
}

/** @param {{id: number, name?: string, member: boolean, votes?: number, device?: string}} node */
function memberCells({ id, name, member, votes, device }) {
    const label = `${id} ${name ?? ""}${id === status.node ? " (this node)" : ""}`;
    return [label, member ? "member" : "missing", String(votes ?? "-"), device ?? "-"];
}

/**
 * @param {{host: string, port: number, state: string, protection?: string,
 *   vote_text: string}} arbiter
 */
function arbiterCells({ host, port, state, protection, vote_text }) {
    return [withPort(host, port), state, protection ?? "-", vote_text];
}

/** Fills the body of a table, and hides the table if it is empty. */
function showTable(/** @type {HTMLElement} */ body, /** @type {string[][]} */ rows) {
    /** @type {HTMLElement} */ (body.parentElement).hidden = !rows.length;
    redraw(body, rows, cells => h("tr", {}, ...cells.map(text => h("td", {}, text))));
}

const showHistory = queued(async () => {
    showEntries(await readHistory(TOOL), refresh);
});

/** Replaces the obsolete problems and forecast with the finding of `status`, and checks again. */
function startExamination() {
    $("outlook").hidden = true;
    $("findings").replaceChildren(...problems(status.findings ?? []),
                                  h("li", { className: "none" }, "Checking…"));
    examine();
}

let retryTimer = 0;

/** Runs the commands that are too slow to poll. */
const examine = queued(async () => {
    const state = examined;
    const commands = ["doctor", "forecast", "-s"];
    const [doctor, forecast, details] = await Promise.all(commands.map(it => report(TOOL, it)));
    if (state !== examined) return;
    showFindings(doctor.findings ?? [{ severity: "error", text: `Cannot run ${TOOL} doctor.` }]);
    // A check that has timed out would otherwise stay on the page until the status changes.
    const hasFailed = (/** @type {Finding} */ { code }) => code === "check-failed";
    clearTimeout(retryTimer);
    if (doctor.findings?.some(hasFailed)) retryTimer = setTimeout(examine, RETRY_MS);
    /** @type {string[]} */
    const sentences = forecast.sentences ?? [];
    redraw($("forecast"), sentences, text => h("li", {}, text));
    // Without quorum, the problems say what to repair.
    $("outlook").hidden = !sentences.length || forecast.quorate === false;
    heuristicsMode = details.heuristics?.mode;
    showState();
});

/** Returns the list items of the errors, then those of the warnings. */
function problems(/** @type {Finding[]} */ findings) {
    return ["error", "warning"]
            .flatMap(severity => findings.filter(finding => finding.severity === severity))
            .map(({ severity, text, remedy }) =>
                h("li", { className: severity }, text, ...remedy ? [fix(remedy)] : []));
}

function showFindings(/** @type {Finding[]} */ findings) {
    const items = problems(findings);
    if (!items.length) items.push(h("li", { className: "ok" }, "No problems found."));
    const passed = findings.filter(finding => finding.severity === "ok");
    if (passed.length) {
        const summary = `${passed.length} check${passed.length > 1 ? "s" : ""} passed`;
        const list = h("ul", {}, ...passed.map(finding => h("li", {}, finding.text)));
        const details = h("details", {}, h("summary", {}, summary), list);
        items.push(h("li", { className: "none" }, details));
    }
    $("findings").replaceChildren(...items);
}

starts("corosync-qdevice");
$("again").addEventListener("click", () => {
    refresh();
    startExamination();
});
$("run").addEventListener("click", () => act(NAME, ROOT, `${NAME}.Heuristics`, "RunHeuristics", []));
daemon.follow(refresh);
