/** Names zones, and explains what they mean for a policy. */
import { plural } from '../core/format.js';

/**
 * @typedef {object} Zone a zone from GET /cluster
 * @property {string} name '' for the nodes without a zone @property {string[]} nodes @property {string} impact of losing it
 */

/** @param {Zone} zone */
export const zoneTitle = (zone) => (zone.name ? `Zone ${zone.name}` : 'No zone');

/** Says in which zones a policy puts a queue's replicas; '' without mirroring or zones. @param {Record<string, any>} definition @param {Record<string, any>[]} nodes */
export function policyZones({ 'ha-mode': mode, 'ha-params': params }, nodes) {
  const named = (n) => mode !== 'nodes' || (Array.isArray(params) && params.includes(n.name));
  const zones = [...new Set(nodes.filter((n) => !n.witness && !n.leaving && named(n)).map((n) => n.zone || 'no zone'))].sort();
  const used = mode === 'exactly' ? Math.min(Number(params), zones.length) : zones.length;
  if (!mode || !(used > 0) || !nodes.some((n) => n.zone)) return '';
  const where = `Replicas go to ${used < zones.length ? `${used} of ` : ''}${plural(zones.length, 'zone')}: ${zones.join(', ')}.`;
  if (used === 1) return `${where} A queue stops if its zone is lost.`;
  return mode === 'exactly' ? `${where} Existing replicas move only when you rebalance.` : where;
}
