/** The copies of a queue on several nodes: who leads, who lacks what, and how another one comes to lead. */
import { html } from '../core/dom.js';
import { at, post } from '../core/api.js';
import { may } from '../core/session.js';
import { refresh } from '../core/poll.js';
import { href } from '../core/router.js';
import { plural } from '../core/format.js';
import { Badge, Card } from '../ui/parts.js';
import { SmallTable } from '../ui/table.js';
import { attempt, confirm } from '../ui/dialog.js';

/**
 * @typedef {object} Copy as GET /queues has it
 * @property {string} node
 * @property {boolean} leader @property {boolean} running @property {boolean} in_sync it has every confirmed message
 * @property {boolean} wanted policies ask for it
 * @property {number} [messages_behind] about so many messages are yet to come
 * @property {boolean} [syncing] it is far behind, and gets them
 */

// standing gives a tone and words. Without a leader nobody has messages to catch up with.
function standing(q, c) {
  if (!c.running) return ['bad', 'away'];
  if (c.leader) return ['accent', 'leads'];
  if (c.in_sync) return ['ok', 'in sync'];
  if (q.state === 'down') return ['warn', 'lacks messages'];
  return ['warn', c.messages_behind ? `${plural(c.messages_behind, 'message')} behind` : 'catching up'];
}

// Progress shows how much a copy has that catches up.
function Progress({ queue: q, copy: c }) {
  if (!c.syncing || !q.messages) return null;
  const share = Math.max(0, 1 - c.messages_behind / q.messages);
  return html`
    <div class="progress" role="progressbar" aria-label=${`Synchronisation of ${c.node}`}
      aria-valuemin="0" aria-valuemax="100" aria-valuenow=${Math.round(share * 100)}>
      <i style=${{ width: `${(share * 100).toFixed(1)}%` }}></i>
    </div>`;
}

const act = (q, body) => post(`${at('queues', q.vhost, q.name)}/actions`, body);

const lead = (q, node) => attempt(() => act(q, { action: 'lead', node }), `${node} is about to lead “${q.name}”`).then(refresh);

const force = (q, node) => confirm({
  title: `Have ${node} lead “${q.name}” as it is?`, action: 'Force the lead', word: q.name,
  text: 'Do this only if the nodes that have all messages will not come back. What they have and this one lacks is gone, also when they do come back.',
  lost: [`the messages of “${q.name}” that ${node} does not have`],
  run: () => act(q, { action: 'force_lead', node }), said: `${node} leads “${q.name}”`, next: refresh,
});

// Choice is how a copy comes to lead: without a loss where it has everything, and by force where nobody else can.
function Choice({ queue: q, copy: c }) {
  if (c.leader && c.running || !c.running) return null;
  if (c.in_sync) return html`<button type="button" class="btn small" onClick=${() => lead(q, c.node)} aria-label=${`Have it lead: ${c.node}`}>Have it lead</button>`;
  return q.copies.some((o) => o.in_sync && o.running) ? null : html`
    <button type="button" class="btn small danger" onClick=${() => force(q, c.node)} aria-label=${`Force the lead: ${c.node}`}>Force the lead</button>`;
}

// Steer has copies that lack messages get them, or get only new ones.
function Steer({ queue: q }) {
  const order = (action, said) => attempt(() => act(q, { action }), said).then(refresh);
  if (q.copies.some((c) => c.syncing)) {
    const cancel = () => order('cancel_sync', 'The copies get only new messages');
    return html`<button type="button" class="btn small" onClick=${cancel}>Cancel synchronisation</button>`;
  }
  return q.copies.some((c) => c.running && c.messages_behind > 0 && !c.in_sync) && html`
    <button type="button" class="btn small" onClick=${() => order('sync', 'The copies get all messages')}>Synchronise</button>`;
}

const columns = (q) => [
  { id: 'node', label: 'Node', by: (c) => c.node, cell: (c) => html`<a class="strong" href=${href(['nodes', c.node])}>${c.node}</a>` },
  {
    id: 'state', label: 'State',
    cell: (c) => {
      const [tone, words] = standing(q, c);
      return html`<span class="badges"><${Badge} tone=${tone}>${words}<//>${!c.wanted && html`<${Badge} title="No policy asks for it">goes<//>`}</span>
        <${Progress} queue=${q} copy=${c} />`;
    },
  },
  ...may.administer() ? [{ id: 'act', label: '', act: true, cell: (c) => html`<${Choice} queue=${q} copy=${c} />` }] : [],
];

/** @param {{queue: {copies?: Copy[], messages?: number}}} props */
export const Copies = ({ queue: q }) => q.copies && html`
  <${Card} title="Copies" flush actions=${may.administer() && html`<${Steer} queue=${q} />`}>
    <${SmallTable} label="Copies" columns=${columns(q)} rows=${q.copies} keyOf=${(c) => c.node} /><//>`;
