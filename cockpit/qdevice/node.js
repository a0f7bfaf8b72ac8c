// @ts-check
import { $, act, batched, cockpit, fact, h, redraw, reloadWith, starts } from "./page.js";

const NAME = "org.corosync.Qdevice1", ROOT = "/org/corosync/Qdevice1";

reloadWith(NAME);
const client = cockpit.dbus(NAME, { bus: "system" });
const [manager, net, heuristics] = ["Manager", "Net", "Heuristics"].map(part => client.proxy(`${NAME}.${part}`, ROOT));

/** @type {Record<string, string>} */
const HEURISTICS = { undefined: "have not run, or are off", pass: "passed", fail: "failed" };

/** When heuristics run. @type {string|undefined} */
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
        Arbiter: `${net.Host}:${net.Port}, ${net.Connected ? "connected" : "not connected"}`,
        Algorithm: net.Algorithm,
        Heuristics: heuristicsMode === "off" ? "off" : HEURISTICS[heuristics.Result] ?? heuristics.Result,
    };
    redraw($("facts"), Object.entries(facts), ([name, value]) => fact(name, value));
    showHealth();
    showStatus();
    showForecast();
});

/** Last shown state of the health. @type {string|undefined} */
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

/** Lists what happens after each single failure. */
async function showForecast() {
    const forecast = await cockpit.spawn(["corosync-qdevice-tool", "--forecast", "--json"], { superuser: "try", err: "ignore" })
            .then(JSON.parse, () => ({}));
    /** @type {string[]} */
    const sentences = forecast.sentences ?? [];
    $("forecast").replaceChildren(...sentences.map(text => h("li", {}, text)));
    // Without quorum, the problems say what to repair.
    $("outlook").hidden = !sentences.length || forecast.quorate === false;
}

/** Lists the arbiters of a node that uses several or is changing them. */
async function showStatus() {
    const status = await cockpit.spawn(["corosync-qdevice-tool", "-s", "--json"], { superuser: "try", err: "ignore" })
            .then(JSON.parse, () => ({}));
    if (heuristicsMode !== status.heuristics?.mode) {
        heuristicsMode = status.heuristics?.mode;
        update();
    }
    // Without access to the status, only a result shows that heuristics are on.
    $("run").hidden = (heuristicsMode ?? (heuristics.Result === "undefined" ? "off" : "on")) === "off";
    /** @type {{host: string, port: number, vote: string, counts?: boolean, link: {state: string}}[]} */
    const arbiters = status.servers ?? [];
    const rows = arbiters.map(({ host, port, vote, counts, link }) => {
        const state = link.state !== "connected" ? "not connected" : vote === "ack" ? "gives its vote" : "gives no vote";
        return fact("", `${host}:${port}, ${state}${counts === false ? ", does not count" : ""}`);
    });
    if (rows.length) rows.unshift(fact("Arbiters", "the vote needs more than half of those that count"));
    $("arbiters").replaceChildren(...rows);
    $("arbiters").hidden = !rows.length;
}

/** Shows how to fix a problem. */
const fix = (/** @type {string} */ remedy) => h("p", { className: "fix" }, `Fix: ${remedy}`);

/** Runs the doctor and lists what it found, problems first. */
async function examine() {
    let text = "", problem = "";
    // The exit status is the worst severity, so a failure is not an error. Only the stream has the output then.
    await cockpit.spawn(["corosync-qdevice-tool", "--doctor", "--json"], { superuser: "try", err: "message" })
            .stream((/** @type {string} */ part) => { text += part; })
            .catch((/** @type {any} */ error) => { problem = error.message; });
    /** @type {{severity: string, text: string, remedy?: string}[]} */
    const findings = text ? JSON.parse(text).findings : [{ severity: "error", text: problem }];
    const passed = findings.filter(finding => finding.severity === "ok");
    const problems = ["error", "warning"].flatMap(severity => findings.filter(finding => finding.severity === severity));
    $("findings").replaceChildren(
        ...problems.map(({ severity, text, remedy }) => h("li", { className: severity }, text, ...remedy ? [fix(remedy)] : [])),
        ...problems.length ? [] : [h("li", { className: "ok" }, "No problem found.")],
        ...passed.length ? [h("li", { className: "none" }, h("details", {}, h("summary", {}, `${passed.length} check${passed.length > 1 ? "s" : ""} passed`),
            h("ul", {}, ...passed.map(finding => h("li", {}, finding.text)))))] : []);
}

for (const proxy of [manager, net, heuristics]) proxy.addEventListener("changed", update);
starts("corosync-qdevice");
$("again").addEventListener("click", examine);
$("run").addEventListener("click", () => act(NAME, ROOT, `${NAME}.Heuristics`, "RunHeuristics", []));
// No signal announces a change of the health.
setInterval(showHealth, 5000);
manager.wait().catch(() => {}).then(update);
examine();
