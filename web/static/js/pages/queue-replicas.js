/** A queue's replicas: the leader, each replica's lag, and the buttons to change the leader. */
import { html, cx } from '../core/dom.js';
import { at, post } from '../core/api.js';
import { may } from '../core/session.js';
import { refresh } from '../core/poll.js';
import { href } from '../core/router.js';
import { plural } from '../core/format.js';
import { lastLength } from '../domain/availability.js';
import { Badge, Card } from '../ui/parts.js';
import { SmallTable } from '../ui/table.js';
import { attempt, confirm } from '../ui/dialog.js';
import { useNoMajority } from '../ui/findings.js';

/**
 * @typedef {object} Replica a replica, from GET /queues
 * @property {string} node
 * @property {boolean} leader @property {boolean} running @property {boolean} in_sync it has every confirmed message
 * @property {boolean} wanted a policy requires it
 * @property {boolean} lost its node has been replaced by a new one with the same name
 * @property {boolean} [silent] its node does not answer, and no majority can tell whether it is down
 * @property {number} [messages_behind] approximately how many messages it lacks
 * @property {boolean} [syncing] it is far behind and being synchronised
 * @property {'best'|'equal'|'differs'|'behind'|'no_answer'|'not_compared'} [candidate] the broker's verdict, while the queue waits for a force promotion
 * @property {number} [messages] how many messages such a candidate holds
 * @property {string[]} [sets_aside] the running nodes that keep their replica as a recovered queue if this one is promoted
 */

// standing returns a replica's tone and label. Without a leader, a replica cannot catch up.
function standing(q, c) {
  if (c.lost) return ['bad', 'lost with the replaced node'];
  if (!c.running) return ['bad', c.silent ? 'does not answer' : 'down'];
  if (c.candidate) return ['warn', c.in_sync ? 'restored from an older copy' : 'not in sync'];
  if (c.leader) return ['accent', 'leader'];
  if (c.in_sync) return ['ok', 'in sync'];
  if (!q.copies.some((o) => o.leader && o.running)) return ['warn', 'not in sync'];
  return ['warn', c.messages_behind ? `${plural(c.messages_behind, 'message')} behind` : 'catching up'];
}

// Progress shows how far a syncing replica has come.
function Progress({ queue: q, replica: c }) {
  if (!c.syncing || !q.messages) return null;
  const share = Math.max(0, 1 - c.messages_behind / q.messages);
  return html`
    <div class="progress" role="progressbar" aria-label=${`Synchronisation of ${c.node}`}
      aria-valuemin="0" aria-valuemax="100" aria-valuenow=${Math.round(share * 100)}>
      <i style=${{ width: `${(share * 100).toFixed(1)}%` }}></i>
    </div>`;
}

const act = (q, body) => post(`${at('queues', q.vhost, q.name)}/actions`, body);

const lead = (q, node) => attempt(() => act(q, { action: 'lead', node }), `Making ${node} the leader of “${q.name}”`).then(refresh);

const holds = (c) => (c.messages === undefined ? 'an unknown number of messages' : plural(c.messages, 'message'));

// verdict puts the broker's comparison of the candidates into words.
function verdict(q, c) {
  const best = q.copies.find((o) => o.candidate === 'best')?.node;
  return {
    best: 'the best replica', equal: `as good as ${best}`, differs: `different from ${best}`, behind: `behind ${best}`,
    no_answer: 'did not answer', not_compared: 'not compared, because a node did not answer',
  }[c.candidate];
}

// outcome says what the promotion of chosen does to the running replica c.
function outcome(q, chosen, c) {
  if (c === chosen) return `${c.node} becomes the leader, with ${holds(c)}.`;
  const fate = chosen.sets_aside?.includes(c.node)
    ? `${chosen.node} may lack some of them, so they are kept in a recovered queue`
    : `Its replica will follow ${chosen.node}${q.durable ? '' : `, and drop the messages that ${chosen.node} lacks`}`;
  return `${c.node} holds ${holds(c)}, and is ${verdict(q, c)}. ${fate}.`;
}

const force = (q, chosen) => confirm({
  title: `Force-promote ${chosen.node} to leader of “${q.name}”?`, action: 'Force promote', word: q.name,
  text: `${lastLength(q)}. Do this only if the nodes that have all messages will not come back. `
    + 'The queue goes on without the messages that this replica lacks. If such a node does return, it puts its messages into a separate queue.',
  details: [chosen, ...q.copies.filter((c) => c.candidate && c !== chosen)].map((c) => outcome(q, chosen, c)),
  lost: [`the messages of “${q.name}” that ${chosen.node} does not have`],
  run: () => act(q, { action: 'force_lead', node: chosen.node }), said: `${chosen.node} is now the leader of “${q.name}”`, next: refresh,
});

// PromoteButton is the button that promotes a replica: safely if it is in sync, or by force if the broker would accept that.
function PromoteButton({ queue: q, replica: c }) {
  if (useNoMajority()) return null;
  if (c.candidate) {
    return ['best', 'equal', 'differs'].includes(c.candidate) && html`
      <button type="button" class=${cx('btn small danger', c.candidate === 'best' && 'fill')} onClick=${() => force(q, c)}
        aria-label=${`Force promote: ${c.node}`}>Force promote</button>`;
  }
  return c.running && c.in_sync && !c.leader && html`
    <button type="button" class="btn small" onClick=${() => lead(q, c.node)} aria-label=${`Make leader: ${c.node}`}>Make leader</button>`;
}

// Holds shows what a candidate for a force promotion holds, and how it compares with the others.
const Holds = ({ queue: q, replica: c }) => c.candidate && html`
  ${c.messages !== undefined && html`<span class="strong">${holds(c)}</span>`}<span class="sub">${verdict(q, c)}</span>`;

/** Whether a queue waits for a force promotion. @param {{copies?: Replica[]}} q */
export const hasCandidates = (q) => Boolean(q.copies?.some((c) => c.candidate));

// proposal names the replica that the broker proposes for a force promotion.
function proposal(q) {
  const best = q.copies.find((c) => c.candidate === 'best');
  return best && `If the nodes with all messages will not come back, the replica to force-promote is ${best.node}. No running replica has newer messages.`;
}

// SyncButton is the button that starts or cancels synchronisation.
function SyncButton({ queue: q }) {
  if (useNoMajority()) return null;
  const order = (action, said) => attempt(() => act(q, { action }), said).then(refresh);
  if (q.copies.some((c) => c.syncing)) {
    const cancel = () => order('cancel_sync', 'Synchronisation cancelled');
    return html`<button type="button" class="btn small" onClick=${cancel}>Cancel synchronisation</button>`;
  }
  return q.copies.some((c) => c.running && c.messages_behind > 0 && !c.in_sync) && html`
    <button type="button" class="btn small" onClick=${() => order('sync', 'Synchronisation started')}>Synchronise</button>`;
}

const columns = (q) => [
  { id: 'node', label: 'Node', by: (c) => c.node, cell: (c) => html`<a class="strong" href=${href(['nodes', c.node])}>${c.node}</a>` },
  {
    id: 'state', label: 'State',
    cell: (c) => {
      const [tone, words] = standing(q, c);
      return html`
        <span class="badges"><${Badge} tone=${tone}>${words}<//>
          ${!c.wanted && !c.lost && html`<${Badge} title="No policy requires this replica">being removed<//>`}</span>
        <${Progress} queue=${q} replica=${c} />`;
    },
  },
  ...hasCandidates(q) ? [{ id: 'holds', label: 'Holds', cell: (c) => html`<${Holds} queue=${q} replica=${c} />` }] : [],
  ...may.administer() ? [{ id: 'act', label: '', act: true, cell: (c) => html`<${PromoteButton} queue=${q} replica=${c} />` }] : [],
];

/** @param {{queue: {copies?: Replica[], messages?: number}}} props */
export const Replicas = ({ queue: q }) => q.copies && html`
  <${Card} title="Replicas" lead=${proposal(q)} flush actions=${may.administer() && html`<${SyncButton} queue=${q} />`}>
    <${SmallTable} label="Replicas" columns=${columns(q)} rows=${q.copies} keyOf=${(c) => `${c.node} ${c.lost}`} stacks=${hasCandidates(q)} /><//>`;
