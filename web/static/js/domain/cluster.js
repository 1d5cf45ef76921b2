/** Explains what the state of the nodes means for the cluster's users. */
import { plural } from '../core/format.js';

/**
 * @typedef {object} Standing a node from GET /cluster
 * @property {string} name
 * @property {boolean} running @property {number} since in ms
 * @property {boolean} heard reachable from the responding node @property {string} version
 * @property {boolean} needed the cluster would lose its majority without it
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

/** @typedef {{id: string, tone: 'bad'|'warn'|'info', title: string, next: string}} Problem */

/**
 * A cluster's problems, worst first.
 * @param {{clustered: boolean, leader: string|null, nodes: Standing[]}} cluster
 * @returns {Problem[]}
 */
export function clusterProblems({ clustered, leader, nodes }) {
  if (!clustered) return [];
  /** @type {Problem[]} */
  const found = [];
  if (!leader) {
    found.push({
      id: 'leader', tone: 'bad', title: 'The cluster has lost its majority',
      next: 'Queues on running nodes keep working. Nothing can be declared, deleted or failed over until enough nodes are back.',
    });
  }
  for (const n of nodes.filter((one) => !one.running)) {
    found.push({
      id: `away ${n.name}`, tone: n.queues_alone ? 'bad' : 'warn', title: `${n.name} is down`,
      next: `${n.queues_alone ? `${loss(n, true)}, because no other node has an in-sync replica.` : 'No queue depends on it.'} Start it, or check its log and network.`,
    });
  }
  const unheard = nodes.filter((n) => n.running && !n.heard).map((n) => n.name);
  if (unheard.length) {
    found.push({
      id: 'unheard', tone: 'warn', title: `This node cannot reach ${unheard.join(', ')}`,
      next: 'The link between them is down. Repair the network; the nodes reconnect automatically.',
    });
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
