/** Merges the audit trails of several nodes into one list, and folds repeats. */
import { get, query } from '../core/api.js';

/**
 * @typedef {{id: number, timestamp: number, action: string, outcome: 'done'|'refused', user: string, peer: string, via: string,
 *   vhost: string, object: string, detail: string, reason: string, node: string, times: number, since: number}} AuditRow
 * the newest of so many like records, the oldest of which is from since
 * @typedef {{rows: AuditRow[], problems: string[], cursor: string|null}} AuditPage
 */

const pageSize = 50;
const perRequest = 1000;
const mostRead = 40_000; // records for one page; about as many refusals as a node keeps
const sameEvent = 10_000; // ms within which the nodes record one failover

// likeness is equal for records that fold: one client's refusals, whatever its port, and a failover that each node saw.
function likeness(r) {
  if (r.outcome !== 'refused' && !r.action.startsWith('failover.')) return null;
  return JSON.stringify([r.action, r.user, r.peer.replace(/:\d+$/, ''), r.via, r.vhost, r.object, r.detail, r.reason]);
}

/**
 * Reads one page, newest first.
 * @param {string[]} nodes @param {Record<string,*>} search @param {string|undefined} cursor of the page before @param {AbortSignal} signal
 * @returns {Promise<AuditPage>}
 */
export async function readTrails(nodes, search, cursor, signal) {
  const places = new URLSearchParams(cursor);
  const trails = nodes.map((node) => ({ node, next: places.get(node) || '', records: [], limit: pageSize + 1 }));
  const problems = new Set();
  const refill = async (t) => {
    if (t.records.length > 0 || t.next === null) return;
    try {
      const page = await get('/audit' + query({ ...search, node: t.node, cursor: t.next, limit: t.limit }), { signal });
      if (page.problem) problems.add(`The audit file of ${t.node} is unusable, so new records are kept in memory only: “${page.problem}”`);
      Object.assign(t, { records: page.records.reverse(), next: page.cursor, limit: perRequest });
    } catch (error) {
      if (nodes.length === 1 || error.status === 400 || error.status === 401) throw error;
      problems.add(`${t.node} does not answer.`);
      t.next = null;
    }
  };
  const rows = [];
  const alike = new Map();
  for (let read = 0; read < mostRead; read++) {
    await Promise.all(trails.map(refill));
    const [newest] = trails.filter((t) => t.records.length > 0).sort((a, b) => b.records.at(-1).timestamp - a.records.at(-1).timestamp);
    if (!newest) return { rows, problems: [...problems], cursor: null };
    const r = newest.records.pop();
    const row = likeness(r) && alike.get(likeness(r));
    if (row && r.outcome === 'refused') {
      Object.assign(row, { times: row.times + 1, since: r.timestamp });
    } else if (!row || row.node === newest.node || row.timestamp - r.timestamp > sameEvent) {
      if (rows.length === pageSize) break;
      rows.push({ ...r, node: newest.node, times: 1, since: r.timestamp });
      alike.set(likeness(r), rows.at(-1));
    }
    places.set(newest.node, String(r.id));
  }
  return { rows, problems: [...problems], cursor: String(places) };
}
