// @ts-check
/** Picture of a cluster: the arbiter, the partitions below it, and lines for the vote. */
/** @typedef {import("./model.js").Partition} Partition */

const RADIUS = 20, GAP = 12, PADDING = 14, TOP = 136;
/** Height of a line of the name below a node. */
const LINE = 14;
const FATE = { vote: "has the vote", refused: "no vote", waiting: "waiting", silent: "no contact" };

/** Omits the domain of a name. An IP address has none. */
const hostOf = (/** @type {string} */ name) => /^[\d.]+$/.test(name) ? name : name.split(".")[0];

/**
 * Breaks a name into lines that fit below a node, if possible after a separator. It is never
 * shortened, because the names of one cluster can differ in any part.
 */
const linesOf = (/** @type {string} */ name) => name.match(/.{1,13}$|.{1,12}[-._]|.{1,13}/gu) ?? [];

/** @param {string} tag @param {Record<string, any>} attributes @param {(Node|string)[]} children */
function make(tag, attributes, ...children) {
    const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
    for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
    element.append(...children);
    return element;
}

/**
 * @typedef {"left"|"right"|"next"|"contact"|number} Move to another partition or to and from
 *   the arbiter. A number is the index of the partition, and is out of range for a new one
 * @param {Partition[]} partitions
 * @param {number} room width in pixels. Wide partitions become higher to fit into it
 * @param {((id: number, move: Move) => void)} [moved] makes the nodes movable
 */
export function draw(partitions, room, moved) {
    const space = room < 480 ? 12 : 36;
    const all = partitions.flatMap(({ members }) => members);
    const areHostsDistinct = new Set(all.map(({ label }) => hostOf(label))).size === all.length;
    const names = new Map(all.map(({ id, label }) =>
        [id, label === String(id) ? [] : linesOf(areHostsDistinct ? hostOf(label) : label)]));
    const lines = Math.max(...[...names.values()].map(name => name.length));
    const [across, down] = [2 * RADIUS + GAP + (lines ? 36 : 0), 2 * RADIUS + GAP + lines * LINE];
    /** @type {number[][]} */
    let [columns, widths, slots] = [[], [], []];
    let width = Infinity;
    for (let most = 6; most > 0 && width > room; most--) {
        columns = partitions.map(({ members }) => Math.min(members.length, most));
        widths = columns.map(n => n * across - GAP + 2 * PADDING);
        slots = widths.map(width => Math.max(width, 84));
        width = slots.reduce((sum, slot) => sum + slot + space, space);
    }
    width = Math.max(width, 240);
    const heights = partitions.map(({ members }, i) => Math.ceil(members.length / columns[i]) * down - GAP + 2 * PADDING);
    const height = TOP + Math.max(...heights) + 46;
    const svg = make("svg", { viewBox: `0 0 ${width} ${height}`, width, height, role: "group", "aria-label": "Partitions", class: moved ? "movable" : "" });
    svg.style.minWidth = `${width * 0.7}px`;
    const links = make("g", {}), boxes = make("g", {});
    /** @type {{id: number, node: SVGElement}[]} */
    const nodes = [];
    svg.append(links, make("rect", { class: "arbiter", x: width / 2 - 50, y: 10, width: 100, height: 40, rx: 20 }),
               make("text", { x: width / 2, y: 35 }, "arbiter"), boxes);

    let left = (width - slots.reduce((sum, slot) => sum + slot + space, -space)) / 2;
    const borders = [left - space / 2];
    partitions.forEach(({ members, fate, quorate }, i) => {
        const middle = left + slots[i] / 2, x = middle - widths[i] / 2;
        if (fate !== "silent") {
            links.append(make("path", { class: `link ${fate}`, d: `M${width / 2} 50 C${width / 2} 100 ${middle} 86 ${middle} ${TOP}` }));
        }
        const below = TOP + heights[i];
        boxes.append(make("rect", { class: `partition ${fate}`, x, y: TOP, width: widths[i], height: heights[i], rx: 12 }),
                     make("text", { class: `fate ${fate}`, x: middle, y: below + 20 }, FATE[fate]));
        if (quorate !== undefined) {
            boxes.append(make("text", { class: "quorum", x: middle, y: below + 38 }, quorate ? "quorate" : "no quorum"));
        }
        members.forEach(({ id, label, connected }, n) => {
            const cx = x + PADDING + (across - GAP) / 2 + (n % columns[i]) * across, cy = TOP + PADDING + RADIUS + Math.floor(n / columns[i]) * down;
            const contact = connected ? "connected to the arbiter" : "not connected to the arbiter";
            const node = make("g", { class: `node ${fate} ${connected ? "" : "apart"}`, transform: `translate(${cx} ${cy})`, "data-key": `node ${id}` },
                              make("title", {}, `${label === String(id) ? `Node ${id}` : `${label} (node ${id})`}: ${contact}`), make("circle", { r: RADIUS }), make("text", { y: 5 }, String(id)));
            const name = names.get(id)?.map(line => make("tspan", { x: 0, dy: LINE }, line)) ?? [];
            if (name.length) node.append(make("text", { class: "name", y: RADIUS }, ...name));
            if (moved) {
                node.setAttribute("tabindex", "0");
                node.setAttribute("role", "button");
                node.setAttribute("aria-label", `${label === String(id) ? `Node ${id}` : label}, partition ${i + 1} of ${partitions.length}, ${FATE[fate]}, ${contact}`);
                movable(svg, node, cx, cy, move => moved(id, move), borders);
            }
            nodes.push({ id, node });
        });
        left += slots[i] + space;
        borders.push(left - space / 2);
    });
    // The Tab key visits the nodes in this order.
    svg.append(...nodes.sort((a, b) => a.id - b.id).map(({ node }) => node));
    return svg;
}

/** @type {Record<string, Move>} */
const KEYS = { ArrowLeft: "left", ArrowRight: "right", Enter: "next", " ": "next", ArrowUp: "contact", ArrowDown: "contact" };

/**
 * Lets a node be dragged, clicked and moved by keys.
 * @param {SVGElement} svg @param {SVGElement} node @param {number} cx @param {number} cy
 * @param {(move: Move) => void} moved
 * @param {number[]} borders left end of each partition, and right end of the last one
 */
function movable(svg, node, cx, cy, moved, borders) {
    node.addEventListener("keydown", event => {
        if (!KEYS[event.key]) return;
        event.preventDefault();
        moved(KEYS[event.key]);
    });
    const at = (/** @type {PointerEvent} */ event) =>
        new DOMPoint(event.clientX, event.clientY).matrixTransform(/** @type {SVGSVGElement} */ (svg).getScreenCTM()?.inverse());
    node.addEventListener("pointerdown", down => {
        node.setPointerCapture(down.pointerId);
        const from = at(down);
        let dragged = false;
        node.onpointermove = event => {
            const to = at(event);
            dragged ||= Math.hypot(to.x - from.x, to.y - from.y) > 6;
            if (dragged) node.setAttribute("transform", `translate(${cx + to.x - from.x} ${cy + to.y - from.y})`);
        };
        node.onpointerup = node.onpointercancel = event => {
            const to = at(event), index = borders.filter(border => border <= to.x).length - 1;
            node.onpointermove = node.onpointerup = node.onpointercancel = null;
            node.setAttribute("transform", `translate(${cx} ${cy})`);
            if (event.type !== "pointerup") return;
            moved(!dragged ? "next" : to.y < TOP - 10 ? "contact" : index);
        };
    });
}
