// @ts-check
import { dropObsoleteErrors, onAction, onStart } from "./actions.js";
import { readHistory, showEntries } from "./history.js";
import { Daemon, isAdministrator, report } from "./host.js";
import { $, count, fact, h, redraw, showSentences, showText, timeText, withPort } from "./page.js";
import { showFindings } from "./problems.js";
import { Source } from "./source.js";
/** @typedef {import("./host.js").Finding} Finding */

const NAME = "org.corosync.Qdevice1", ROOT = "/org/corosync/Qdevice1";
const TOOL = "corosync-qdevice-tool";
/** Age at which the doctor's findings are checked again, if they can change unnoticed. */
const RETRY_MS = 15_000;
/** Interval at which the page asks whether the heuristics have finished. */
const RUN_POLL_MS = 500;

const daemon = new Daemon("corosync-qdevice", NAME, ROOT, refresh, readProperties);

/** @returns {Promise<any>} */
async function readProperties() {
    const parts = ["Manager", "Net", "Heuristics"].map(part => daemon.properties(part));
    return Object.assign({}, ...await Promise.all(parts));
}

/** @type {any} properties of the daemon, unless it is not running or does not respond */
let device;
/** @type {any} report of the command `status`. It is empty without a current one */
let status = {};

/**
 * Results of the commands that are too slow to poll.
 * @type {Source<{findings: Finding[], forecast: string[]}>}
 */
const examination = new Source(async () => {
    if (!isAdministrator()) return { findings: [], forecast: [] };
    const [doctor, forecast] =
        await Promise.all([report(TOOL, "doctor"), report(TOOL, "forecast")]);
    return {
        findings: doctor.findings ?? [{ severity: "error", text: `Cannot run ${TOOL} doctor.` }],
        // Without quorum, the problems say what to repair.
        forecast: forecast.quorate === false ? [] : forecast.sentences ?? [],
    };
}, nodeState);

const history = new Source(() => readHistory(TOOL, status.history_gap), isAdministrator);

function refresh() {
    daemon.refresh();
    if (isAdministrator()) history.refresh();
}

/** Returns the facts whose change makes an examination obsolete. */
function nodeState() {
    const { quorate, votes, verdict, findings, nodes, arbiters } = status;
    // Every attempt to connect changes the state of an arbiter and the wording of its failure.
    const links = (/** @type {any[]} */ (arbiters ?? [])).map(({ state, vote_text }) =>
        [state === "connected", vote_text]);
    const codes = (/** @type {Finding[]} */ (findings ?? [])).map(({ code }) => code);
    const ofDaemon = [device?.Health[0], device?.Mode, device?.Result];
    return [isAdministrator(), quorate, votes, verdict?.sentences, codes, nodes, links, ofDaemon];
}

/** Whether a finding can end, or get another reason, without a change of `nodeState`. */
const mayChange = (/** @type {Finding} */ { severity, code = "" }) =>
    severity === "error"
        || ["check-failed", "arbiter-missing", "server-unreachable"].includes(code);

function show() {
    device = daemon.facts;
    status = daemon.status.value ?? {};
    if (isAdministrator() && daemon.status.value) {
        const isRepeated = examination.value?.findings.some(mayChange);
        examination.refreshIfOlder(isRepeated ? RETRY_MS : Infinity);
    }
    if (device) {
        const { NodeName: name, NodeId: id, Cluster, Version } = device;
        const node = name ? `${name} (node ${id})` : `Node ${id}`;
        showText($("daemon"), `${node} of cluster ${Cluster} · version ${Version}`);
    } else {
        showText($("daemon"), daemon.absence());
    }
    const isStopped = daemon.state === "stopped" && !status.arbiters?.length;
    $("start").hidden = !isStopped || !status.has_device;
    $("again").hidden = $("past").hidden = !isAdministrator();
    showState();
    showProblems();
    const forecast = examination.value?.forecast ?? [];
    $("outlook").hidden = !forecast.length;
    redraw($("forecast"), forecast, text => h("li", {}, text));
    showEntries(history);
    dropObsoleteErrors();
}

/** Whether `status` has more to show than the daemon. If not, the page shows the daemon's view. */
const hasSummary = () => isAdministrator() && !!status.sentences;

/** Whether nothing that the page knows speaks against a green heading. */
function isHealthy() {
    if (daemon.state === "unknown" || daemon.status.failure) return false;
    if (device && device.Health[0] !== "healthy") return false;
    return !hasSummary() || status.verdict.survives && !status.verdict.missing.length;
}

function showState() {
    const summary = hasSummary() ? status : {};
    const isQuorate = hasSummary() ? status.quorate : device && device.Quorum === "quorate";
    const [colour, heading] = typeof isQuorate !== "boolean" ? ["warn", "Quorum unknown"]
        : isQuorate ? [isHealthy() ? "good" : "warn", "Quorate"] : ["bad", "No quorum"];
    $("state").hidden = false;
    $("quorum").className = colour;
    $("quorum").textContent = heading;
    $("verdict").classList.toggle("risk", !summary.verdict?.survives);
    showSentences($("verdict"), summary.sentences ?? []);
    showTable($("members"), (summary.nodes ?? []).map(memberCells));
    showTable($("arbiters"), (summary.arbiters ?? []).map(arbiterCells));
    redraw($("facts"), device ? facts() : [], ([name, value]) => fact(name, value));
    $("run").hidden = !device || device.Mode === "off";
}

/** Returns the names and values of the daemon's facts that no table shows. */
function facts() {
    /** @type {[string, number, boolean][]} */
    const arbiters = hasSummary() ? [] : device.Arbiters ?? [];
    return [
        ...arbiters.map(([host, port, isConnected]) =>
            ["Arbiter", `${withPort(host, port)}, ${isConnected ? "connected" : "not connected"}`]),
        ...status.muted_until_ms ? [["Email", `muted until ${timeText(status.muted_until_ms)}`]] : [],
        ["Algorithm", device.Algorithm],
        ["Heuristics", heuristicsText(device)],
    ];
}

/** Describes the properties of the interface `Heuristics`. */
function heuristicsText(/** @type {Record<string, any>} */ { Mode, Result, LastRun }) {
    if (Mode === "off") return "off";
    if (Result === "undefined") return LastRun ? "passive node" : "not run yet";
    return Result === "pass" ? "passed" : "failed";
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

/** Shows the findings of the doctor. Without them, shows the most urgent problem. */
function showProblems() {
    const examined = isAdministrator() ? examination.value?.findings : undefined;
    /** @type {Finding[]} */
    const reported = examined ?? (device && !hasSummary() ? [health()] : status.findings ?? []);
    // The findings and the mode come from separate replies, so a reload can lie between them.
    const findings =
        reported.filter(({ code }) => code !== "heuristics-fail" || device?.Mode !== "off");
    const ofSeverity = (/** @type {string} */ wanted) =>
        findings.filter(({ severity }) => severity === wanted);
    const problems = [...ofSeverity("error"), ...ofSeverity("warning")];
    if (examined) {
        if (!problems.length) problems.push({ severity: "ok", text: "No problems found." });
    } else if (isAdministrator() && !daemon.status.failure) {
        problems.push({ severity: "none", text: "Checking…" });
    } else if (!problems.length) {
        const silence = { severity: "none", text: "The daemon has sent no report." };
        problems.push(device ? health() : silence);
    }
    const passed = examined ? ofSeverity("ok") : [];
    showFindings($("findings"), problems, passed, `${count(passed.length, "check")} passed`);
}

/** Returns the daemon's own judgement as a finding. */
function health() {
    const [state, text, remedy] = device.Health;
    const severity = state === "healthy" ? "ok" : device.Quorum === "quorate" ? "warning" : "error";
    return { severity, text, remedy };
}

/** Runs the heuristics and waits for their end. The method returns as soon as they have started. */
async function runHeuristics() {
    const before = await daemon.properties("Heuristics");
    await daemon.command(`${NAME}.Heuristics`, "RunHeuristics");
    let now = before;
    while (now.LastRun === before.LastRun && now.Mode !== "off") {
        await new Promise(resolve => setTimeout(resolve, RUN_POLL_MS));
        now = await daemon.properties("Heuristics");
    }
    refresh();
    return `The heuristics have finished: ${heuristicsText(now)}.`;
}

onStart(daemon);
onAction("run", {
    running: "Running heuristics…",
    subject: () => [device?.InstanceId, $("run").hidden],
    perform: runHeuristics,
});
$("again").addEventListener("click", () => {
    examination.reset();
    refresh();
});
daemon.follow(refresh, show);
