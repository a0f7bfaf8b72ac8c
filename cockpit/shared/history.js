// @ts-check
/** The history of a daemon, which only an administrator can read. */
import { report } from "./host.js";
import { $, h, redraw } from "./page.js";

/** Number of entries that the history shows at first, and that each request for older ones adds. */
const ENTRIES = 10;

/**
 * An event, or the account of an incident. `time` is in the time zone of the host.
 * @typedef {{at_ms: number, sentence: string, event?: string, time?: string}} Entry
 */

const isGap = (/** @type {Entry} */ { event }) => event === "events-missed";

/** Formats a moment as the tools do, but in the time zone of the browser. */
function timeText(/** @type {number} */ millis) {
    const offset = -new Date(millis).getTimezoneOffset(), minutes = Math.abs(offset);
    const digits = String(Math.floor(minutes / 60) * 100 + minutes % 60).padStart(4, "0");
    const local = new Date(millis + offset * 60_000).toISOString().slice(0, 19).replace("T", " ");
    return `${local} ${offset ? (offset < 0 ? "-" : "+") + digits : "UTC"}`;
}

/** Returns an element of a list of entries. */
export function entry(/** @type {Entry} */ item) {
    const time = h("time", {}, item.time ?? timeText(item.at_ms));
    return h("li", { className: isGap(item) ? "gap" : "" }, time, h("span", {}, item.sentence));
}

/** Number of entries that the user has asked for, and the operands to which it applies. */
let wanted = { operands: "", count: ENTRIES };

/**
 * Shows the entries of the history.
 * @param {{entries: Entry[], hasOlder: boolean}} history
 * @param {() => void} reload
 */
export function showEntries({ entries, hasOlder }, reload) {
    const list = $("history");
    if (entries.length) redraw(list, entries, entry);
    else list.replaceChildren(h("li", { className: "none" }, "There are no entries."));
    $("cut").hidden = !hasOlder;
    $("older").onclick = () => {
        wanted.count += ENTRIES;
        reload();
    };
}

/**
 * Returns the latest incidents of the lasting history and the lines between them, newest first.
 * @param {string} tool
 * @param {string[]} operands
 * @returns {Promise<{entries: Entry[], hasOlder: boolean}>}
 */
export async function readHistory(tool, ...operands) {
    if (wanted.operands !== String(operands)) wanted = { operands: String(operands), count: ENTRIES };
    /**
     * @type {{incidents?: {began_ms: number, time: string, sentences: string[]}[], notes?: Entry[],
     *         has_older?: boolean}}
     */
    const reply = await report(tool, "history", "-n", String(wanted.count), "--", ...operands);
    const sentence = `Cannot read the history. To see why, run ${tool} history`;
    const { incidents = [], has_older: hasOlder = false } = reply;
    const notes = reply.notes ?? [{ at_ms: Date.now(), event: "events-missed", sentence }];
    const accounts = incidents.map(({ began_ms, time, sentences }) =>
        ({ at_ms: began_ms, time, sentence: sentences.join(" ") }));
    const entries = [...notes, ...accounts].sort((one, other) => one.at_ms - other.at_ms).reverse();
    return { entries, hasOlder };
}
