/** The sessions and links of a connection that uses AMQP 1.0. */
import { html } from '../core/dom.js';
import { at } from '../core/api.js';
import { usePoll } from '../core/poll.js';
import { href, queueHref } from '../core/router.js';
import { count } from '../core/format.js';
import { Badge, Empty, Fold, Loaded } from '../ui/parts.js';
import { SmallTable } from '../ui/table.js';

const number = (id, label) => ({ id, label, num: true, by: (row) => row[id], cell: (row) => count(row[id]) });
const text = (id, label, of = (row) => row[id]) => ({ id, label, by: of, cell: (row) => html`<span class="clip" title=${of(row)}>${of(row)}</span>` });

// allowance is a credit or a window. At 0 no message moves.
const allowance = (id, label, title) => ({ ...number(id, label), cell: (row) => (row[id] ? count(row[id]) : html`<${Badge} title=${title}>none<//>`) });

const filterText = ({ name, value }) => `${name}: ${typeof value === 'string' ? value : JSON.stringify(value)}`;

// A session is also a channel, whose number is one more.
const sessionColumns = (c) => [
  {
    id: 'session', label: 'Session', by: (s) => s.channel_number,
    cell: (s) => html`<a class="strong" href=${href(['channels', `${c.name} (${s.channel_number + 1})`])}>Session ${s.channel_number}</a>`,
  },
  allowance('incoming_window', 'Broker’s window', 'An alarm blocks publishers'),
  allowance('remote_incoming_window', 'Client’s window', 'The client takes no more frames'),
  number('outgoing_unsettled_deliveries', 'Unsettled deliveries'),
];
const incomingColumns = [
  text('link_name', 'Link'), text('target', 'Target', (l) => l.target_address ?? 'each message’s own'), text('snd_settle_mode', 'Settle mode'),
  number('session', 'Session'), number('unconfirmed_messages', 'Unconfirmed'), number('delivery_count', 'Delivery count'),
  allowance('credit', 'Credit', 'The client has to wait for its outcomes'),
];
const outgoingColumns = (c) => [
  text('link_name', 'Link'),
  {
    id: 'source', label: 'Source', by: (l) => l.source_address,
    cell: ({ queue_name: queue, source_address: address }) => (queue && !queue.startsWith('amq.rabbitmq.reply-to.')
      ? html`<a class="clip" title=${queue} href=${queueHref(c.vhost, queue)}>${address}</a>`
      : html`<span class="clip">${address}</span>`),
  },
  text('filter', 'Filters', (l) => l.filter.map(filterText).join(', ')), text('mode', 'Settle mode', (l) => (l.send_settled ? 'settled' : 'unsettled')),
  number('session', 'Session'), number('delivery_count', 'Delivery count'), allowance('credit', 'Credit', 'The client has not asked for messages'),
];

const linksOf = (sessions, key) => sessions.flatMap((s) => s[key].map((l) => ({ ...l, session: s.channel_number })));

const List = ({ id, title, columns, rows }) => html`
  <${Fold} id=${`connection.${id}`} title=${title} count=${rows.length} flush>
    <${SmallTable} label=${title} columns=${columns} rows=${rows} keyOf=${(row) => `${row.channel_number ?? row.session}.${row.handle}`} stacks
      empty=${html`<${Empty} icon="channels" title=${`No ${title.toLowerCase()}`} />`} />
  <//>`;

/** @param {{connection: Record<string, any>}} props */
export function Sessions({ connection: c }) {
  const poll = usePoll(at('connections', c.name, 'sessions'));
  return html`
    <${Loaded} poll=${poll}>${(sessions) => html`
      <${List} id="sessions" title="Sessions" columns=${sessionColumns(c)} rows=${sessions} />
      <${List} id="incoming" title="Incoming links" columns=${incomingColumns} rows=${linksOf(sessions, 'incoming_links')} />
      <${List} id="outgoing" title="Outgoing links" columns=${outgoingColumns(c)} rows=${linksOf(sessions, 'outgoing_links')} />`}<//>`;
}
