/** The predicted effects of an operation on nodes: on the queues, and on each node's load. */
import { html } from '../core/dom.js';
import { count, plural } from '../core/format.js';
import { Badge, Note } from '../ui/parts.js';
import { SmallTable } from '../ui/table.js';

const named = 12; // queues named per effect

/** @type {[effect: string, tone: string, one: string, many: string][]} worst first */
const effects = [
  ['deleted', 'bad', 'queue is deleted with its messages', 'queues are deleted with their messages'],
  ['unavailable', 'bad', 'queue is down until the node is back', 'queues are down until the node is back'],
  ['unconfirmed', 'bad', 'queue confirms no publishes without this node', 'queues confirm no publishes without this node'],
  ['fewer_replicas', 'warn', 'queue has one replica fewer', 'queues have one replica fewer'],
  ['moves', 'ok', 'queue is copied to another node and stays available', 'queues are copied to other nodes and stay available'],
  ['new_leader', 'ok', 'queue gets a new leader and stays available', 'queues get a new leader and stay available'],
];
const reasons = { exclusive: 'exclusive', no_replicas: 'no replicas', cannot_move: 'cannot move', not_in_sync: 'no other replica in sync' };

function Effect({ tone, title, total, queues }) {
  const shown = queues.slice(0, named);
  return html`
    <li class=${tone}>
      <p class="strong">${title}</p>
      <p class="badges">
        ${shown.map((q) => html`
          <${Badge} key=${`${q.vhost} ${q.name}`} title=${`Virtual host ${q.vhost}`}><b>${q.name}</b>${q.reason && ` ${reasons[q.reason]}`}<//>`)}
        ${total > shown.length && html`<span class="muted small">and ${count(total - shown.length)} more</span>`}</p>
    </li>`;
}

const change = (key) => (n) => (n[key] === n[`${key}_after`]
  ? html`<span class="muted">${count(n[key])}</span>`
  : html`<span class="muted">${count(n[key])} → </span><b>${count(n[`${key}_after`])}</b>`);

const columns = [
  { id: 'name', label: 'Node', cell: (n) => n.name },
  { id: 'leaders', label: 'Leaders', num: true, cell: change('leaders') },
  { id: 'replicas', label: 'Replicas', num: true, cell: change('replicas') },
];

/** @param {{preview: Record<string, any>, harmless: string}} props harmless is shown if nothing is lost or interrupted */
export function Preview({ preview: p, harmless }) {
  const present = effects.filter(([effect]) => p.counts[effect] > 0);
  const safe = !p.loses_majority && !p.holds_alone?.length && present.every(([, tone]) => tone !== 'bad');
  return html`
    ${safe && html`<${Note} tone="ok" title=${present.length ? harmless : 'No queue is affected'} />`}
    ${present.length > 0 && html`
      <ul class="effects" aria-label="Effects on queues">${present.map(([effect, tone, one, many]) => html`
        <${Effect} key=${effect} tone=${tone} title=${plural(p.counts[effect], one, many)} total=${p.counts[effect]}
          queues=${p.queues.filter((q) => q.effect === effect)} />`)}</ul>
      <div class="card loads"><${SmallTable} label="Load of the nodes" columns=${columns} rows=${p.nodes} keyOf=${(n) => n.name} /></div>`}`;
}
