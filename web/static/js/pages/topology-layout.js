/**
 * Lays out the boxes and lines of the topology diagram. It makes a few passes over all bindings and keeps
 * only what fits, so 50,000 bindings take less than 100 ms.
 */
import { hopID } from '../domain/routing.js';

/** The diagram's dimensions and capacity. */
export const sizes = { width: 1000, row: 40, box: 300, edge: 4, most: 120, letters: 30, bend: 170 };

/** The same on a phone. */
export const narrowSizes = { ...sizes, width: 380, box: 156, letters: 19, bend: 30 };
const maxLines = 1000;
const maxKeys = 12; // routing keys listed per line

// first picks as many names as there are boxes, preferring those on the routing path.
function first(names, wanted) {
  if (names.length <= sizes.most || !wanted) return names.slice(0, sizes.most);
  return [...names.filter((n) => wanted.has(n)), ...names.filter((n) => !wanted.has(n))].slice(0, sizes.most);
}

const y = (row) => 8 + row * sizes.row + sizes.row / 2;
const rows = (names) => new Map(names.map((name, i) => [name, i]));

// setting returns a queue's dead-letter setting. An argument wins over a policy.
const setting = (q, key) => q.arguments?.[`x-dead-letter-${key}`] ?? q.effective_policy_definition?.[`dead-letter-${key}`];

// exchangesOf returns the exchanges to draw. An exchange is drawn if a user has declared it, or if a binding, a dead-letter route,
// an alternate exchange or the path uses the exchange.
function exchangesOf({ exchanges, bindings, queues }, path) {
  const bound = new Set(queues.map((q) => setting(q, 'exchange')).filter(Boolean));
  for (const x of exchanges.filter((one) => one.alternate)) bound.add(x.name).add(x.alternate);
  for (const name of path?.exchanges ?? []) bound.add(name);
  for (const b of bindings) {
    bound.add(b.source);
    if (b.destination_type === 'exchange') bound.add(b.destination);
  }
  return exchanges.filter((x) => bound.has(x.name) || (queues.length > 0 && x.name && !x.name.startsWith('amq.')));
}

// queuesOf maps each queue to the row of the first exchange that feeds it.
function queuesOf({ bindings, queues }, left) {
  const nearest = new Map();
  for (const b of bindings) {
    if (b.destination_type !== 'queue') continue;
    const row = left.get(b.source) ?? Infinity;
    if (!(nearest.get(b.destination) <= row)) nearest.set(b.destination, row);
  }
  for (const q of queues) if (!nearest.has(q.name)) nearest.set(q.name, Infinity);
  return nearest;
}

// linesOf merges the bindings between the same two boxes into one line.
function linesOf(bindings, left, right, path, size) {
  const lines = new Map();
  for (const b of bindings) {
    const toQueue = b.destination_type === 'queue';
    const from = left.get(b.source);
    const to = (toQueue ? right : left).get(b.destination);
    if (from === undefined || to === undefined) continue;
    const id = `${from} ${toQueue ? 'q' : 'x'}${to}`;
    let line = lines.get(id);
    if (!line) {
      const why = path?.reasons.get(hopID(b.source, b));
      line = { id, source: b.source, destination: b.destination, curve: curve(y(from), y(to), toQueue, size), keys: [], count: 0, why };
      lines.set(id, line);
    }
    line.count++;
    if (line.keys.length < maxKeys) line.keys.push(b.routing_key);
  }
  return [...lines.values()];
}

function curve(y1, y2, toQueue, { edge, box, width, bend }) {
  const from = edge + box;
  const to = width - from;
  return toQueue
    ? `M${from} ${y1} C${from + bend} ${y1} ${to - bend} ${y2} ${to} ${y2}`
    : `M${from} ${y1} C${from + bend / 2} ${y1} ${from + bend / 2} ${y2} ${from} ${y2}`;
}

// deadLettersOf returns a line from each queue to its dead letter exchange. The default exchange has no box,
// so that line ends at the queue that the routing key names.
function deadLettersOf(queues, left, right, { edge, box, width, bend }) {
  const exchangeEdge = edge + box;
  const queueEdge = width - exchangeEdge;
  return queues.flatMap((q) => {
    const direct = setting(q, 'exchange') === '';
    const target = setting(q, direct ? 'routing-key' : 'exchange');
    const [from, to] = [right.get(q.name), (direct ? right : left).get(target)];
    if (from === undefined || to === undefined) return [];
    const [y1, y2] = [y(from) + 8, y(to) + (direct ? -8 : 8)]; // beside the bindings, which end in the middle
    const rest = direct ? `${queueEdge - 60} ${y1} ${queueEdge - 60} ${y2} ${queueEdge}` : `${queueEdge - bend} ${y1} ${exchangeEdge + bend} ${y2} ${exchangeEdge}`;
    return [{ queue: q.name, target, curve: `M${queueEdge} ${y1} C${rest} ${y2}` }];
  });
}

// alternatesOf returns a line from each exchange to its alternate exchange. It runs beside the bindings, which end in the middle.
function alternatesOf(exchanges, left, path, size) {
  return exchanges.filter((x) => x.alternate && left.has(x.name) && left.has(x.alternate)).map((x) => ({
    exchange: x.name, target: x.alternate, on: Boolean(path?.unrouted.has(x.name)),
    curve: curve(y(left.get(x.name)) + 8, y(left.get(x.alternate)) - 8, false, size),
  }));
}

/**
 * @typedef {object} Picture
 * @property {{name: string, x: number, y: number, on: boolean, type?: string}[]} left exchanges; on: it is on the routing path
 * @property {{name: string, x: number, y: number, on: boolean, ready?: number}[]} right queues
 * @property {{id: string, source: string, destination: string, curve: string, keys: string[], count: number, why?: string}[]} lines
 * @property {{queue: string, target: string, curve: string}[]} deadLetters
 * @property {{exchange: string, target: string, curve: string, on: boolean}[]} alternates
 * @property {number} height
 * @property {{boxes: number, lines: number}} hidden how many did not fit
 */

/**
 * Places exchanges on the left and queues on the right, giving priority to the routing path.
 * @param {import('../ui/topology-data.js').TopologyData} graph
 * @param {import('../domain/routing.js').Path|null} path @param {typeof sizes} size
 * @returns {Picture}
 */
export function layout(graph, path, size) {
  const exchanges = exchangesOf(graph, path);
  const types = new Map(exchanges.map((x) => [x.name, x.type]));
  const leftNames = first([...types.keys()], path?.exchanges);
  const left = rows(leftNames);
  const nearest = queuesOf(graph, left);
  const order = (a, b) => (nearest.get(a) === nearest.get(b) ? a.localeCompare(b) : nearest.get(a) - nearest.get(b));
  const rightNames = first([...nearest.keys()], path?.queues).sort(order);
  const right = rows(rightNames);
  const lines = linesOf(graph.bindings, left, right, path, size).sort((a, b) => Number(!!b.why) - Number(!!a.why));
  const ready = new Map(graph.queues.map((q) => [q.name, q.messages_ready]));
  return {
    left: leftNames.map((name, i) => ({ name, x: size.edge, y: y(i), type: types.get(name), on: !!path?.exchanges.has(name) })),
    right: rightNames.map((name, i) => ({ name, x: size.width - size.box - size.edge, y: y(i), ready: ready.get(name), on: !!path?.queues.has(name) })),
    lines: lines.slice(0, maxLines),
    deadLetters: deadLettersOf(graph.queues, left, right, size),
    alternates: alternatesOf(exchanges, left, path, size),
    height: Math.max(leftNames.length, rightNames.length) * sizes.row + 16,
    hidden: { boxes: types.size - left.size + nearest.size - right.size, lines: Math.max(0, lines.length - maxLines) },
  };
}
