/** Explains what the state of the nodes means for the cluster's users. */
import { plural } from '../core/format.js';
import { zoneProblems } from './zones.js';

/**
 * @typedef {object} Standing a node from GET /cluster
 * @property {string} name
 * @property {boolean} running @property {number} since in ms
 * @property {boolean} heard reachable from the responding node @property {string} version
 * @property {boolean} needed the cluster would lose its majority without it
 * @property {boolean} draining @property {boolean} leaving @property {boolean} holds_delayed_messages
 * @property {number} copies_in_sync @property {string[]} [leave_waits_for]
 * @property {number} queues_alone queues with no in-sync replica on another running node
 */

const queues = (n) => plural(n, 'queue');

/**
 * The impact of losing a node, or of its being down; '' if there is none.
 * @param {Standing} node @param {boolean} clustered
 */
export function loss(node, clustered) {
  const alone = node.queues_alone;
  if (!node.running) return alone ? `${queues(alone)} ${alone === 1 ? 'waits' : 'wait'} for it` : '';
  if (!clustered) return 'everything stops';
  return [alone && `${queues(alone)} ${alone === 1 ? 'stops' : 'stop'}`, node.needed && 'the majority is lost'].filter(Boolean).join(', and ');
}

// draining says what is left to do for a node that is draining or being removed.
function draining(n) {
  if (!n.leaving) return `It gets no new queues until it is restarted or revived.${n.queues_alone ? ` If it stops now, ${loss({ ...n, needed: false }, true)}.` : ''}`;
  if (n.copies_in_sync > 0) return `It still has ${plural(n.copies_in_sync, 'replica')}. Wait for ${n.leave_waits_for?.join(', and for ') || 'the move'}.`;
  return n.holds_delayed_messages ? 'It still holds delayed messages. Wait until they are due.' : 'It has no replicas left to hand over. Stop it, and then remove it.';
}

/** @typedef {{id: string, tone: 'bad'|'warn'|'info', title: string, next: string, everywhere?: boolean}} Problem everywhere: every page shows it */

/**
 * A cluster's problems, worst first.
 * @param {{clustered: boolean, leader: string|null, nodes: Standing[], zones?: import('./zones.js').Zone[]}} cluster
 * @returns {Problem[]}
 */
export function clusterProblems({ clustered, leader, nodes, zones = [] }) {
  if (!clustered) return [];
  /** @type {Problem[]} */
  const found = [];
  if (!leader) {
    found.push({
      id: 'leader', tone: 'bad', everywhere: true, title: 'The cluster has lost its majority',
      next: 'Queues on running nodes keep working. Nothing can be declared, deleted or failed over until enough nodes are back.',
    });
  }
  const down = nodes.filter((n) => !n.running);
  if (down.length) {
    const waiting = down.some((n) => n.queues_alone);
    const [verb, it] = down.length === 1 ? ['is', 'it'] : ['are', 'them'];
    const impact = down.length === 1 ? loss(down[0], true) : 'Queues wait for them';
    found.push({
      id: `down ${down.map((n) => n.name)}`, tone: 'bad', everywhere: true, title: `${down.map((n) => n.name).join(', ')} ${verb} down`,
      next: `${waiting ? `${impact}, because no other node has an in-sync replica.` : 'No queue is unavailable.'} `
        + `Replicated queues run without ${it}. Start ${it}, or check the log and the network.`,
    });
  }
  if (down.length === 0) found.push(...zoneProblems(zones));
  const unheard = nodes.filter((n) => n.running && !n.heard).map((n) => n.name);
  if (unheard.length) {
    found.push({
      id: 'unheard', tone: 'warn', title: `This node cannot reach ${unheard.join(', ')}`,
      next: 'The link between them is down. Repair the network; the nodes reconnect automatically.',
    });
  }
  for (const n of nodes.filter((one) => one.running && (one.draining || one.leaving))) {
    found.push({ id: `drain ${n.name}`, tone: 'info', title: `${n.name} is ${n.leaving ? 'being removed' : 'draining'}`, next: draining(n) });
  }
  const versions = new Set(nodes.map((n) => n.version).filter(Boolean));
  if (versions.size > 1) {
    found.push({
      id: 'versions', tone: 'info', title: `The nodes run different versions: ${[...versions].sort().join(', ')}`,
      next: 'They are compatible, but upgrade them all to one version soon.',
    });
  }
  return found;
}
