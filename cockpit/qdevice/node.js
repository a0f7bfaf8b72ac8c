// @ts-check
import { $, act, batched, cockpit, fact, fix, h, redraw, reloadWith, report, starts, withPort } from "./page.js";

const NAME = "org.corosync.Qdevice1", ROOT = "/org/corosync/Qdevice1";

reloadWith(NAME);
const client = cockpit.dbus(NAME, { bus: "system" });
const [manager, net, heuristics] = ["Manager", "Net", "Heuristics"].map(part => client.proxy(`${NAME}.${part}`, ROOT));

/** @type {Record<string, string>} */
const HEURISTICS = { undefined: "not run yet, or disabled", pass: "passed", fail: "failed" };

/**
 * When heuristics run.
 * @type {string|undefined}
 */
let heuristicsMode;

const update = batched(() => {
    $("start").hidden = manager.valid;
    $("state").hidden = !net.valid;
    $("daemon").textContent = manager.valid
        ? `${manager.NodeName ? `${manager.NodeName} (node ${manager.NodeId})` : `Node ${manager.NodeId}`} of cluster ${manager.Cluster} · version ${manager.Version}`
        : "corosync-qdevice is not running, or its D-Bus interface is disabled.";
    if (!net.valid) return;
    const quorate = net.Quorum === "quorate";
    $("quorum").className = quorate ? "good" : "bad";
    $("quorum").textContent = quorate ? "Quorate" : "No quorum";
    const facts = {
        Arbiter: `${withPort(net.Host, net.Port)}, ${net.Connected ? "connected" : "not connected"}`,
        Algorithm: net.Algorithm,
        Heuristics: heuristicsMode === "off" ? "off" : HEURISTICS[heuristics.Result] ?? heuristics.Result,
    };
    redraw($("facts"), Object.entries(facts), ([name, value]) => fact(name, value));
    showHealth();
    showStatus();
    showVerdict();
    showForecast();
});

/**
 * Last shown state of the health.
 * @type {string|undefined}
 */
let health;

/** Shows the cause and the fix that the daemon names. */
async function showHealth() {
    const reply = await client.call(ROOT, "org.freedesktop.DBus.Properties", "Get", [`${NAME}.Net`, "Health"]).catch(() => null);
    if (!reply) return;
    const [state, text, remedy] = reply[0].v;
    $("why").textContent = `${text}.`;
    redraw($("cure"), remedy ? [remedy] : [], fix);
    if (health && health !== state) {
        update();
        examine();
    }
    health = state;
}

/** Shows whether the cluster survives the next failure. */
async function showVerdict() {
    const { votes, verdict } = await report("corosync-qdevice-tool", "status");
    // corosync answers only to an administrator. The doctor then knows a better fix than the daemon.
    $("cure").hidden = !!votes;
    $("verdict").hidden = !votes;
    $("verdict").className = verdict?.survives ? "" : "alerts";
    redraw($("verdict"), verdict?.sentences ?? [], text => h("p", {}, text));
}

/** Lists what happens after each single failure. */
async function showForecast() {
    const forecast = await report("corosync-qdevice-tool", "forecast");
    /** @type {string[]} */
    const sentences = forecast.sentences ?? [];
    $("forecast").replaceChildren(...sentences.map(text => h("li", {}, text)));
    // Without quorum, the problems say what to repair.
    $("outlook").hidden = !sentences.length || forecast.quorate === false;
}

/** Lists the arbiters of a node that uses several or is changing them. */
async function showStatus() {
    const status = await report("corosync-qdevice-tool", "-s");
    if (heuristicsMode !== status.heuristics?.mode) {
        heuristicsMode = status.heuristics?.mode;
        update();
    }
    // Without access to the status, only a result shows that heuristics are on.
    $("run").hidden = (heuristicsMode ?? (heuristics.Result === "undefined" ? "off" : "on")) === "off";
    /** @type {{host: string, port: number, vote: string, counts?: boolean, link: {state: string}}[]} */
    const arbiters = status.servers ?? [];
    const rows = arbiters.map(({ host, port, vote, counts, link }) => {
        const state = link.state !== "connected" ? "not connected" : vote === "ack" ? "vote granted" : "vote not granted";
        return fact("", `${withPort(host, port)}, ${state}${counts === false ? ", not active" : ""}`);
    });
    if (rows.length) rows.unshift(fact("Arbiters", "a majority of the active arbiters must grant the vote"));
    $("arbiters").replaceChildren(...rows);
    $("arbiters").hidden = !rows.length;
}

/** Runs the doctor and lists what it found, problems first. */
async function examine() {
    /** @type {{findings?: {severity: string, text: string, remedy?: string}[]}} */
    const { findings = [{ severity: "error", text: "Cannot run corosync-qdevice-tool doctor." }] } = await report("corosync-qdevice-tool", "doctor");
    const passed = findings.filter(finding => finding.severity === "ok");
    const problems = ["error", "warning"].flatMap(severity => findings.filter(finding => finding.severity === severity));
    $("findings").replaceChildren(
        ...problems.map(({ severity, text, remedy }) => h("li", { className: severity }, text, ...remedy ? [fix(remedy)] : [])),
        ...problems.length ? [] : [h("li", { className: "ok" }, "No problems found.")],
        ...passed.length ? [h("li", { className: "none" }, h("details", {}, h("summary", {}, `${passed.length} check${passed.length > 1 ? "s" : ""} passed`),
            h("ul", {}, ...passed.map(finding => h("li", {}, finding.text)))))] : []);
}

for (const proxy of [manager, net, heuristics]) proxy.addEventListener("changed", update);
starts("corosync-qdevice");
$("again").addEventListener("click", () => { update(); examine(); });
$("run").addEventListener("click", () => act(NAME, ROOT, `${NAME}.Heuristics`, "RunHeuristics", []));
// No signal announces a change of the health.
setInterval(showHealth, 5000);
manager.wait().catch(() => {}).then(update);
examine();
