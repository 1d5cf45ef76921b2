/** The connections that use a queue, by the names that their clients gave them. */
import { html } from '../core/dom.js';
import { connectionHref } from '../core/router.js';
import { clock, count, plural, rate, rateOf } from '../core/format.js';
import { slowestFirst } from '../domain/ages.js';
import { isUnreported } from '../domain/availability.js';
import { Empty, State } from '../ui/parts.js';
import { SmallTable, nameCell } from '../ui/table.js';

const most = 3; // connections named in a warning
const notable = 0.1; // the share of a queue's messages from which a publisher is named

// A client is an open connection or, without a name, the closed connections of one user and host.
const originOf = (c) => c.name || `${c.user} ${c.peer_host ? `at ${c.peer_host}` : 'over HTTP'}, ${plural(c.connections, 'closed connection')}`;
const nameOf = (c) => c.user_provided_name || originOf(c);
const link = (c) => (c.name ? html`<a href=${connectionHref(c.name)}>${nameOf(c)}</a>` : html`<b>${nameOf(c)}</b>`);

/** The clients that have published to a queue, the fastest first. @param {Record<string, any>} q */
export const publishersOf = (q) => [...(q.connections || []).filter((c) => c.publishes), ...(q.closed_publishers || [])]
  .sort((a, b) => b.publish_rate - a.publish_rate);

const holdersOf = (q) => (q.connections || []).filter((c) => c.messages_unacknowledged > 0);
const gettersOf = (q) => holdersOf(q).filter((c) => c.consumers === 0);
const held = (c) => count(c.messages_unacknowledged);
const sent = (clients) => clients.reduce((sum, c) => sum + c.publish_rate, 0);
const hidden = (q) => q.hidden_clients > 0 && `${plural(q.hidden_clients, 'client of another user uses', 'clients of other users use')} this queue. `
  + 'Without the tag “monitoring”, you see such clients only in the list of consumers.';

const listed = (words, clients, figure) => clients.length > 0 && html`
  ${words} ${clients.slice(0, most).map((c, i) => html`${i > 0 && ', '}${link(c)}${figure && ` (${figure(c)})`}`)}
  ${clients.length > most && ` and ${count(clients.length - most)} more`}`;

// mainPublishers names publishers only if they explain most of what arrives.
function mainPublishers(q) {
  const all = publishersOf(q);
  const total = Math.max(sent(all), rateOf(q.message_stats, 'publish') ?? 0, q.messages_details?.rate ?? 0);
  const main = all.slice(0, most).filter((c) => c.publish_rate >= notable * total);
  if (total === 0) return false;
  if (sent(main) >= total / 2) return listed('Now published by', main, (c) => rate(c.publish_rate));
  if (sent(all) >= total / 2) return `None of its ${count(all.length)} publishers stands out.`;
  return `${rate(total - sent(all))} of ${rate(total)} come from no listed publisher. ${hidden(q) || 'They may be dead letters, or delayed or moved messages; a trace shows it.'}`;
}

const suspects = {
  holders: (q) => listed('Held by', holdersOf(q), held),
  getters: (q) => listed('Held by', gettersOf(q), held),
  consumers: (q) => listed('Consumed by', (q.connections || []).filter((c) => c.consumers > 0)),
  publishers: mainPublishers,
  slowest: (q) => !q.hidden_clients && listed('Slowest:', slowestFirst(holdersOf(q)).slice(0, q.slow_consumers || 1), (c) => rate(c.consume_rate)),
};

/** Links to the connections behind a finding. @param {{queue: Record<string, any>, finding: Record<string, any>}} props */
export function Culprits({ queue, finding }) {
  const words = finding.clients && (suspects[finding.clients]?.(queue) || hidden(queue));
  return words && html`<span class="culprits">${words}</span>`;
}

/** The clients that hold messages but are no consumers. @param {{queue: Record<string, any>}} props */
export const Getters = ({ queue }) => gettersOf(queue).length > 0 && html`
  <p class="pad culprits break">${listed('Taken with basic.get and held by', gettersOf(queue), held)}</p>`;

const columns = [
  {
    id: 'name', label: 'Connection', by: nameOf,
    cell: (c) => html`<span class="strong clip name wrapped">${link(c)}</span>${c.user_provided_name && html`<span class="sub">${originOf(c)}</span>`}`,
  },
  { id: 'rate', label: 'Rate', num: true, by: (c) => c.publish_rate, cell: (c) => rate(c.publish_rate) },
  { id: 'user', label: 'Username', by: (c) => c.user, cell: (c) => nameCell(c.user) },
  { id: 'node', label: 'Node', by: (c) => c.node, cell: (c) => c.node },
  { id: 'state', label: 'State', by: (c) => c.state, cell: (c) => (c.name ? html`<${State} state=${c.state} />` : `closed ${clock(c.last_at)}`) },
];

const noPublishers = html`<${Empty} icon="connections" title="No publishers">No open or recently closed connection has published to this queue.<//>`;

/** Takes the place of an empty list of clients while the queue's leader does not report. @param {{what: string}} props */
export const UnknownClients = ({ what }) => html`
  <${Empty} icon="connections" title=${`The ${what} are unknown`}>The queue’s leader cannot be reached.<//>`;

/** @param {{queue: Record<string, any>}} props */
export function Publishers({ queue }) {
  const rows = publishersOf(queue);
  const none = isUnreported(queue) ? html`<${UnknownClients} what="publishers" />` : noPublishers;
  return html`
    ${rows.length > 0 && html`<${SmallTable} label="Publishers" columns=${columns} rows=${rows} keyOf=${(c) => c.name || `${c.user} ${c.peer_host}`} stacks />`}
    ${hidden(queue) ? html`<p class="pad muted">${hidden(queue)}</p>` : rows.length === 0 && none}`;
}
