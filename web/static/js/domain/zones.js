/** Explains what zones mean for the cluster and for a policy. */
import { plural } from '../core/format.js';

/**
 * @typedef {object} Zone a zone from GET /cluster
 * @property {string} name '' for the nodes without a zone @property {string[]} nodes @property {boolean} loses_majority
 * @property {number} replicated_queues_stopped @property {number} unreplicated_queues_stopped
 */

/** @param {Zone} zone */
export const zoneTitle = (zone) => (zone.name ? `Zone ${zone.name}` : 'No zone');

const stop = (n, kind) => n > 0 && `${plural(n, `${kind} queue`)} ${n === 1 ? 'stops' : 'stop'}`;

/** The impact of losing a zone. @param {Zone} zone */
export const zoneLoss = (zone) => [
  zone.loses_majority && 'the cluster has no majority', stop(zone.replicated_queues_stopped, 'replicated'), stop(zone.unreplicated_queues_stopped, 'unreplicated'),
].filter(Boolean).join(', and ') || 'nothing stops';

/** Warns of each zone that the cluster depends on, unless it is the only one. @param {Zone[]} zones @returns {import('./cluster.js').Problem[]} */
export const zoneProblems = (zones) => zones.filter((z) => zones.length > 1 && (z.loses_majority || z.replicated_queues_stopped > 0)).map((z) => ({
  id: `zone ${z.name}`, tone: 'warn', title: `Without ${z.name ? `zone ${z.name}` : 'the nodes that have no zone'}, ${zoneLoss(z)}`,
  next: zones.length < 3 ? 'Add a node in a third zone.' : 'Rebalance the queues on the Cluster page, and check that each has three replicas in sync.',
}));

/** Says in which zones a policy puts a queue's replicas; '' without mirroring or zones. @param {object} definition @param {object[]} nodes */
export function policyZones({ 'ha-mode': mode, 'ha-params': params }, nodes) {
  const named = (n) => mode !== 'nodes' || (Array.isArray(params) && params.includes(n.name));
  const zones = [...new Set(nodes.filter((n) => !n.witness && !n.leaving && named(n)).map((n) => n.zone || 'no zone'))].sort();
  const used = mode === 'exactly' ? Math.min(Number(params), zones.length) : zones.length;
  if (!mode || !(used > 0) || !nodes.some((n) => n.zone)) return '';
  const where = `Replicas go to ${used < zones.length ? `${used} of ` : ''}${plural(zones.length, 'zone')}: ${zones.join(', ')}.`;
  if (used === 1) return `${where} A queue stops if its zone is lost.`;
  return mode === 'exactly' ? `${where} Existing replicas move only when you rebalance.` : where;
}
