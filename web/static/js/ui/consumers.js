/** A table of consumers, for queues and for channels. */
import { html, cx } from '../core/dom.js';
import { channelHref, connectionHref, queueHref } from '../core/router.js';
import { count, rate } from '../core/format.js';
import { age, slowestFirst } from '../domain/ages.js';
import { SmallTable, nameCell } from './table.js';
import { Empty, State } from './parts.js';

const link = (name, to, strong) => html`<a class=${cx('clip name wrapped', strong && 'strong')} title=${name} href=${to}>${name}</a>`;

// Client names a consumer by its connection, if the client has given that a name.
function Client({ channel: c, name }) {
  if (!c?.name) return c?.connection_name && link(name || c.connection_name, connectionHref(c.connection_name), !!name); // the stream protocol has no channels
  return name
    ? html`${link(name, connectionHref(c.connection_name), true)}<a class="sub" href=${channelHref(c.name)}>${c.name}</a>`
    : link(c.name, channelHref(c.name));
}

function Options({ consumer: c }) {
  const options = [c.exclusive && 'exclusive', ...Object.entries(c.arguments || {}).map(([k, v]) => `${k}: ${JSON.stringify(v)}`)].filter(Boolean).join(', ');
  return html`<span class="clip narrow mono" title=${c.consumer_tag}>${c.consumer_tag}</span><span class="sub narrow" title=${options}>${options}</span>`;
}

// Activity also says how much of the backlog the consumer's selector has yet to test.
const Activity = ({ consumer: c }) => html`
  <${State} state=${c.activity_status || (c.active ? 'up' : 'waiting')} />
  ${c.messages_unscanned > 0 && html`<span class="sub">${count(c.messages_unscanned)} to scan</span>`}`;

const columns = (of, names) => [
  of === 'queue'
    ? { id: 'channel', label: 'Client', cell: ({ channel_details: c }) => html`<${Client} channel=${c} name=${names.get(c?.connection_name)} />` }
    : { id: 'queue', label: 'Queue', by: (c) => c.queue?.name, cell: ({ queue: q }) => q && link(q.name, queueHref(q.vhost, q.name), true) },
  { id: 'rate', label: 'Rate', num: true, by: (c) => c.consume_rate, cell: (c) => rate(c.consume_rate) },
  { id: 'unacked', label: 'Unacked', num: true, by: (c) => c.messages_unacknowledged, cell: (c) => (c.ack_required ? count(c.messages_unacknowledged) : 'auto ack') },
  {
    id: 'oldest', label: 'Oldest unacked', num: true, by: (c) => c.oldest_unacked_age_seconds,
    cell: (c) => (c.messages_unacknowledged ? age(c.oldest_unacked_age_seconds) : '–'),
  },
  { id: 'prefetch', label: 'Prefetch', num: true, by: (c) => c.prefetch_count, cell: (c) => (c.prefetch_count ? count(c.prefetch_count) : 'unlimited') },
  { id: 'active', label: 'Activity', cell: (c) => html`<${Activity} consumer=${c} />` },
  { id: 'user', label: 'Username', cell: (c) => nameCell(c.channel_details?.user) },
  { id: 'details', label: 'Tag and options', by: (c) => c.consumer_tag, cell: (c) => html`<${Options} consumer=${c} />` },
];

const emptyHints = {
  queue: 'No client has subscribed to this queue. Clients that poll with basic.get are not consumers.',
  channel: 'This channel has no consumers.',
};

/** @param {{rows: Record<string, any>[], of: 'queue'|'channel', connections?: Record<string, any>[]}} props connections are those of the queue */
export const Consumers = ({ rows, of, connections = [] }) => html`
  <${SmallTable} label="Consumers" columns=${columns(of, new Map(connections.map((c) => [c.name, c.user_provided_name])))} rows=${slowestFirst(rows)} stacks
    keyOf=${(c) => `${c.channel_details?.name || c.channel_details?.connection_name} ${c.consumer_tag} ${c.queue?.name}`}
    empty=${html`<${Empty} icon="user" title="No consumers">${emptyHints[of]}<//>`} />`;
