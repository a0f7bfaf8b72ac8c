// @ts-check
/** The history of a daemon, which only an administrator can read. */
import { report } from "./host.js";
import { $, cockpit, h, redraw, timeText } from "./page.js";

/** Number of entries that the history shows at first, and that each request for older ones adds. */
const ENTRIES = 10;

/**
 * An event, or the account of an incident. `time` is in the time zone of the host.
 * @typedef {{at_ms: number, sentences: string[], event?: string, time?: string}} Entry
 */

/**
 * The entries of a history, newest first, and the rows of its totals, starting with their header.
 * @typedef {{entries: Entry[], hasOlder: boolean, totals?: string[][]}} History
 */

/** @type {History} */
const UNREAD = { entries: [], hasOlder: false };

const isGap = (/** @type {Entry} */ { event }) => event === "events-missed";

/** Returns an element of a list of entries, with a line for each sentence. */
export function entry(/** @type {Entry} */ item) {
    const time = h("time", {}, item.time ?? timeText(item.at_ms));
    const steps = h("div", {}, ...item.sentences.map(sentence => h("p", {}, sentence)));
    return h("li", { className: isGap(item) ? "gap" : "" }, time, steps);
}

/** Number of entries that the user has asked for, and the operands to which it applies. */
let wanted = { operands: "", count: ENTRIES };

/**
 * Shows the entries of the history.
 * @param {import("./source.js").Source<History>} source
 */
export function showEntries(source) {
    const { entries, hasOlder, totals = [] } = source.value ?? UNREAD;
    const none = source.value ? "There are no entries." : "The history has not been read yet.";
    if (entries.length) redraw($("history"), entries, entry);
    else redraw($("history"), [none], text => h("li", { className: "none" }, text));
    $("totals").hidden = totals.length < 2;
    redraw($("totals"), totals, cells =>
        h("tr", {}, ...cells.map(text => h(cells === totals[0] ? "th" : "td", {}, text))));
    $("cut").hidden = !hasOlder;
    $("older").onclick = () => {
        wanted.count += ENTRIES;
        source.refresh();
    };
}

/** @type {{file?: string, state?: string, history?: History}} The result of the last read */
let last = {};

/** Returns a text that changes with the file. It is empty if the file cannot be examined. */
async function stateOf(/** @type {string|undefined} */ file) {
    if (!file) return "";
    const command = ["stat", "--format=%i %s %y", "--", file];
    return cockpit.spawn(command, { superuser: "try", err: "ignore" }).catch(() => "");
}

/**
 * Returns the latest incidents of the lasting history and the lines between them. A large file
 * takes a second to read, so the result is kept until the file or the daemon's gap changes.
 * @param {string} tool
 * @param {unknown} gap The events that the daemon has failed to store
 * @param {string[]} operands
 * @returns {Promise<History>}
 */
export async function readHistory(tool, gap, ...operands) {
    if (wanted.operands !== String(operands)) wanted = { operands: String(operands), count: ENTRIES };
    const ofFile = await stateOf(last.file), state = JSON.stringify([ofFile, gap, wanted]);
    if (ofFile && state === last.state && last.history) return last.history;
    /**
     * @type {{incidents?: {began_ms: number, time: string, sentences: string[]}[],
     *         notes?: {at_ms: number, sentence: string, event: string, time?: string}[],
     *         has_older?: boolean, totals_table?: string[][], history_file?: string}}
     */
    const reply = await report(tool, "history", "-n", String(wanted.count), "--", ...operands);
    const sentence = `Cannot read the history. To see why, run ${tool} history`;
    const { incidents = [], has_older: hasOlder = false } = reply;
    const notes = (reply.notes ?? [{ at_ms: Date.now(), event: "events-missed", sentence }])
            .map(({ sentence, ...note }) => ({ ...note, sentences: [sentence] }));
    const accounts = incidents.map(({ began_ms, time, sentences }) =>
        ({ at_ms: began_ms, time, sentences }));
    const entries = [...notes, ...accounts].sort((one, other) => one.at_ms - other.at_ms).reverse();
    const history = { entries, hasOlder, totals: reply.totals_table };
    last = { file: reply.history_file, state, history };
    return history;
}
