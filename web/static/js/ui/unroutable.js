/** The latest unroutable keys, with their senders. */
import { html } from '../core/dom.js';
import { connectionHref, exchangeHref, queueHref } from '../core/router.js';
import { clock, count, exchangeLabel } from '../core/format.js';
import { Card } from './parts.js';
import { SmallTable } from './table.js';

/** The client of an unroutable key or a traced event. @param {{of: *}} props */
export const Client = ({ of: c }) => c.user && html`
  <span class="wraps">
    ${c.connection ? html`<a href=${connectionHref(c.connection)}>${c.connection_name || c.connection}</a>` : 'HTTP API'} <span class="muted">${c.user}</span>
  </span>`;

const exchange = (u) => html`<a class="strong wraps" href=${exchangeHref(u.vhost, u.exchange)} title=${u.vhost}>${exchangeLabel(u.exchange)}</a>`;

function sender(u) {
  if (u.dead_lettered_by) return html`<span class="wraps">Dead letters of <a href=${queueHref(u.vhost, u.dead_lettered_by)}>${u.dead_lettered_by}</a></span>`;
  if (u.protocol === 'internal') return 'Delayed messages';
  return u.user ? html`<${Client} of=${u} />` : 'Another user';
}

const columns = [
  { id: 'exchange', label: 'Exchange', cell: exchange },
  { id: 'key', label: 'Routing key', cell: (u) => html`<code class="wraps">${u.routing_key || '(empty)'}</code>` },
  { id: 'sender', label: 'Sender', cell: sender },
  { id: 'count', label: 'Messages', cell: (u) => `${count(u.count)} ${u.returned ? 'returned' : 'dropped'}` },
  { id: 'last', label: 'Last', cell: (u) => clock(u.last_at) },
];

const advice = 'No binding matched these messages. Correct the sender’s key, or add a binding.';

/** @param {{rows: Record<string, any>[]|undefined, ofExchange?: boolean}} props */
export const UnroutableKeys = ({ rows, ofExchange }) => rows?.length > 0 && html`
  <${Card} title="Latest unroutable keys" lead=${advice} flush>
    <${SmallTable} label="Unroutable" columns=${columns.slice(ofExchange ? 1 : 0)} rows=${rows} stacks
      keyOf=${(u) => JSON.stringify([u.vhost, u.exchange, u.routing_key, u.user, u.dead_lettered_by, u.connection ?? u.last_at])} />
  <//>`;
