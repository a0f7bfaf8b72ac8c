// @ts-check
import { dropObsoleteErrors, onAction } from "./actions.js";
import { readHistory, showEntries } from "./history.js";
import { Daemon, isAdministrator, report } from "./host.js";
import { $, cockpit, fact, fix, h, queued, redraw, showSentences, withPort } from "./page.js";
/** @typedef {import("./host.js").Finding} Finding */

const NAME = "org.corosync.Qdevice1", ROOT = "/org/corosync/Qdevice1";
const TOOL = "corosync-qdevice-tool";
/** Age at which the doctor's errors and failed checks are checked again. */
const RETRY_MS = 15_000;

/** @type {Record<string, string>} */
const HEURISTICS = { undefined: "not run yet, or disabled", pass: "passed", fail: "failed" };

const daemon = new Daemon("corosync-qdevice", NAME, ROOT, refresh);
/** @type {any} properties of the daemon, or null if it is not running or does not respond */
let device = null;
/** @type {any} report of the command `status`, which is complete only for an administrator */
let status = {};
/**
 * Results of the slow commands, and the state of the node that they describe.
 * @type {{state: string, time: number, findings: Finding[], forecast: string[]}|null}
 */
let examination = null;
/** @type {string|undefined} when heuristics run, which only an administrator can find out */
let heuristicsMode;

function refresh() {
    readDaemon();
    readStatus();
    showHistory();
    show();
}

const readDaemon = queued(async () => {
    device = await daemon.read(async () => {
        const parts = ["Manager", "Net", "Heuristics"].map(part => daemon.properties(part));
        return Object.assign({}, ...await Promise.all(parts));
    });
    show();
});

const readStatus = queued(async () => {
    status = await report(TOOL, "status");
    show();
    if (needsExamination()) examine();
});

/** Returns the parts of `status` whose change makes an examination obsolete. */
function nodeState() {
    const { quorate, votes, verdict, findings, nodes, arbiters } = status;
    // Every attempt to connect changes the state of an arbiter and the wording of its failure.
    const links = (/** @type {any[]} */ (arbiters ?? [])).map(({ state, vote_text }) =>
        [state === "connected", vote_text]);
    const codes = (/** @type {Finding[]} */ (findings ?? [])).map(({ code }) => code);
    return JSON.stringify([quorate, votes, verdict?.sentences, codes, nodes, links]);
}

const currentExamination = () =>
    isAdministrator() && examination?.state === nodeState() ? examination : null;

function needsExamination() {
    const current = currentExamination();
    if (!current) return isAdministrator();
    // An error can end without a change of `status`, for example while the daemon is stopped.
    const mayEnd = (/** @type {Finding} */ { severity, code }) =>
        severity === "error" || code === "check-failed";
    return !cockpit.hidden && Date.now() - current.time > RETRY_MS && current.findings.some(mayEnd);
}

/** Runs the commands that are too slow to poll. */
const examine = queued(async () => {
    if (!needsExamination()) return;
    const state = nodeState();
    readHeuristicsMode();
    const [doctor, forecast] = await Promise.all([report(TOOL, "doctor"), report(TOOL, "forecast")]);
    examination = {
        state,
        time: Date.now(),
        findings: doctor.findings ?? [{ severity: "error", text: `Cannot run ${TOOL} doctor.` }],
        // Without quorum, the problems say what to repair.
        forecast: forecast.quorate === false ? [] : forecast.sentences ?? [],
    };
    show();
});

/** Runs apart from the examination, because `-s` keeps waiting for a daemon that hangs. */
const readHeuristicsMode = queued(async () => {
    heuristicsMode = (await report(TOOL, "-s")).heuristics?.mode;
    show();
});

function show() {
    if (device) {
        const { NodeName: name, NodeId: id, Cluster, Version } = device;
        const node = name ? `${name} (node ${id})` : `Node ${id}`;
        $("daemon").textContent = `${node} of cluster ${Cluster} · version ${Version}`;
    } else {
        $("daemon").textContent = daemon.absence();
    }
    const isStopped = daemon.state === "stopped" && !status.arbiters?.length;
    $("start").hidden = !isStopped || !status.has_device;
    $("again").hidden = $("past").hidden = !isAdministrator();
    showState();
    showProblems();
    const forecast = currentExamination()?.forecast ?? [];
    $("outlook").hidden = !forecast.length;
    redraw($("forecast"), forecast, text => h("li", {}, text));
    dropObsoleteErrors();
}

/** Shows what `status` says. With limited access, shows what the daemon says on D-Bus. */
function showState() {
    const summary = isAdministrator() ? status : {};
    const [isQuorate, isSafe] = isAdministrator()
        ? [status.quorate, status.verdict?.survives]
        : [device && device.Quorum === "quorate", device?.Health[0] === "healthy"];
    const [colour, heading] = typeof isQuorate !== "boolean" ? ["warn", "Quorum unknown"]
        : isQuorate ? [isSafe ? "good" : "warn", "Quorate"] : ["bad", "No quorum"];
    $("state").hidden = daemon.state === "unread" && !summary.sentences;
    $("quorum").className = colour;
    $("quorum").textContent = heading;
    $("verdict").classList.toggle("risk", !isSafe);
    showSentences($("verdict"), summary.sentences ?? []);
    showTable($("members"), (summary.nodes ?? []).map(memberCells));
    showTable($("arbiters"), (summary.arbiters ?? []).map(arbiterCells));
    redraw($("facts"), device ? facts() : [], ([name, value]) => fact(name, value));
    // Without the mode, only a result shows that heuristics are on.
    const areOff = heuristicsMode ? heuristicsMode === "off" : device?.Result === "undefined";
    $("run").hidden = !device || areOff;
}

/** Returns the names and values of the daemon's facts that no table shows. */
function facts() {
    /** @type {[string, number, boolean][]} */
    const arbiters = isAdministrator() ? [] : device.Arbiters ?? [];
    return [
        ...arbiters.map(([host, port, isConnected]) =>
            ["Arbiter", `${withPort(host, port)}, ${isConnected ? "connected" : "not connected"}`]),
        ["Algorithm", device.Algorithm],
        ["Heuristics", heuristicsMode === "off" ? "off" : HEURISTICS[device.Result] ?? device.Result],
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
    if (isAdministrator()) showEntries(await readHistory(TOOL, status.history_gap), refresh);
});

/** Shows the findings of the doctor. Without them, shows the most urgent problem. */
function showProblems() {
    const examined = currentExamination()?.findings;
    /** @type {Finding[]} */
    const findings = examined ?? (device && !isAdministrator() ? [health()] : status.findings ?? []);
    /** @type {(Finding|string[])[]} */
    const items = ["error", "warning"]
            .flatMap(severity => findings.filter(finding => finding.severity === severity));
    const passed = findings.filter(({ severity }) => severity === "ok").map(({ text }) => text);
    if (examined) {
        if (!items.length) items.push({ severity: "ok", text: "No problems found." });
        if (passed.length) items.push(passed);
    } else if (isAdministrator() || daemon.state === "unread") {
        items.push({ severity: "none", text: "Checking…" });
    } else if (!items.length) {
        items.push(device ? health() : { severity: "none", text: "There is no report from the daemon." });
    }
    redraw($("findings"), items, item => Array.isArray(item) ? passedChecks(item) : problem(item));
}

/** Returns the daemon's own judgement as a finding. */
function health() {
    const [state, text, remedy] = device.Health;
    const severity = state === "healthy" ? "ok" : device.Quorum === "quorate" ? "warning" : "error";
    return { severity, text, remedy };
}

const problem = (/** @type {Finding} */ { severity, text, remedy }) =>
    h("li", { className: severity }, text, ...remedy ? [fix(remedy)] : []);

function passedChecks(/** @type {string[]} */ texts) {
    const summary = `${texts.length} check${texts.length > 1 ? "s" : ""} passed`;
    const list = h("ul", {}, ...texts.map(text => h("li", {}, text)));
    return h("li", { className: "none" }, h("details", {}, h("summary", {}, summary), list));
}

onAction("start", () => $("start").hidden, () => daemon.start());
onAction("run", () => [device?.InstanceId, $("run").hidden],
         () => daemon.command(`${NAME}.Heuristics`, "RunHeuristics"));
$("again").addEventListener("click", () => {
    examination = null;
    refresh();
});
daemon.follow(refresh);
