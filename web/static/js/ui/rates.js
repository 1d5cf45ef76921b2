/** Charts that several pages share: queued messages, message rates and data rates. */
import { html } from '../core/dom.js';
import { rate, short, byteRate } from '../core/format.js';
import { isDown } from '../domain/queue-state.js';
import { Chart } from './chart.js';

// Key, label and palette colour. Rows marked always are drawn even when idle; the others only if
// they changed in the selected range.
/** @type {[key: string, label: string, colour: number, always?: boolean][]} */
const messageRates = [
  ['publish', 'Publish', 1, true], ['publish_in', 'Publish (in)', 1, true], ['publish_out', 'Publish (out)', 2, true], ['confirm', 'Publisher confirm', 2],
  ['deliver', 'Deliver (manual ack)', 3], ['deliver_no_ack', 'Deliver (auto ack)', 5], ['ack', 'Consumer ack', 4],
  ['redeliver', 'Redelivered', 10], ['get', 'Get (manual ack)', 8], ['get_no_ack', 'Get (auto ack)', 6], ['get_empty', 'Get (empty)', 6],
  ['return_unroutable', 'Unroutable (return)', 7], ['drop_unroutable', 'Unroutable (drop)', 7],
  ['disk_reads', 'Disk read', 8], ['disk_writes', 'Disk write', 9],
];

// Rows marked optional are drawn only if the object has had such messages.
/** @type {[key: string, label: string, colour: number, optional?: boolean][]} */
const lengths = [
  ['messages_ready', 'Ready', 1], ['messages_unacknowledged', 'Unacked', 2],
  ['messages_delayed', 'Delayed', 3, true], ['messages_prepared', 'Prepared', 4, true],
  ['messages_in_streams', 'Kept in streams', 5, true], ['messages', 'Total', 6],
];

const noRateYet = 'Measuring the rates …';
const whileDown = 'No data: the queue’s node is down';

// While the cluster has no majority, a quorum queue or stream without a leader has the state minority, and no counts.
const lacksLeader = (q) => isDown(q) || (q?.state === 'minority' && q.messages === undefined);

// moves reports whether a counter changed in the selected range.
const moves = (d) => d?.rate > 0 || d?.samples?.some((x) => x.sample !== d.samples[0].sample || x.peak_rate > 0);

/**
 * A chart series for a counter's rate per second.
 * @param {Record<string, any>|undefined} stats @param {string} key of the count @param {string} label @param {number} [colour]
 */
export const speed = (stats, key, label, colour) => ({ label, colour, details: stats?.[`${key}_details`], now: stats?.[`${key}_details`]?.rate, rates: true });

/** @param {{object: Record<string, any>, id: string}} props object has messages_ready and so on, with their _details */
export function QueuedChart({ object, id }) {
  const t = object || {};
  const series = lengths.filter(([k, , , optional]) => !optional || t[`${k}_details`])
    .map(([k, label, colour]) => ({ label, colour, details: (t.last_known || t)[`${k}_details`], now: t.last_known ? null : t[k] }));
  const empty = lacksLeader(t) ? whileDown : 'No queue has been used yet';
  const exact = id === 'queue' && t.type !== 'stream' && !t.messages_delayed_details && !t.messages_prepared_details;
  return html`
    <${Chart} id=${`${id}.queued`} title="Queued messages" series=${series} format=${short} changes=${t.leader_changes}
      empty=${empty} exact=${exact} />`;
}

/** @param {{stats: Record<string, any>, id: string, queue?: Record<string, any>}} props queue is set if the statistics are those of a queue */
export function RatesChart({ stats, id, queue }) {
  const s = queue?.last_known?.message_stats || stats || {};
  const series = messageRates
    .filter(([k, , , always]) => s[k] !== undefined && (always || moves(s[`${k}_details`])))
    .map(([k, label, colour]) => speed(s, k, label, colour))
    .map((curve) => (queue?.last_known ? { ...curve, now: null } : curve));
  const measuring = messageRates.some(([k]) => s[k] > 0 && !s[`${k}_details`]);
  const empty = lacksLeader(queue) ? whileDown : measuring ? noRateYet : 'No message traffic yet';
  return html`<${Chart} id=${`${id}.rates`} title="Message rates" series=${series} format=${rate} changes=${queue?.leader_changes} empty=${empty} />`;
}

/** @param {{object: Record<string, any>, id: string}} props */
export function DataChart({ object, id }) {
  const series = [speed(object, 'recv_oct', 'From client'), speed(object, 'send_oct', 'To client')];
  return html`<${Chart} id=${`${id}.data`} title="Data rates" series=${series} format=${byteRate} empty=${object.recv_oct > 0 ? noRateYet : undefined} />`;
}
