/** What is wrong with the nodes and queues. The frame fetches it once for all pages. */
import { createContext, useContext, useState, useEffect } from '../core/dom.js';
import { at } from '../core/api.js';
import { may } from '../core/session.js';
import { usePoll } from '../core/poll.js';
import { pollers } from '../core/deletion.js';
import { usePref } from '../core/prefs.js';
import { survey } from '../domain/survey.js';
import { troubleOf } from '../domain/links.js';
import { clusterProblems } from '../domain/cluster.js';
import { useUsage } from './usage.js';

const pace = 5000;
const linksPace = 10_000;
const linkColumns = 'kind,vhost,name,node,state,error,blocked,details.exchange,details.queue,details.upstream';
const ofDownNode = ['down', 'minority']; // these are listed, but not counted again
const share = 20; // scans take at most 1/share of the node's time

/**
 * @typedef {object} Findings
 * @property {ReturnType<typeof usePoll>} cluster GET /cluster; it has no data for a user who may not monitor
 * @property {import('../domain/cluster.js').Problem[]} nodes
 * @property {object[]} alarms
 * @property {ReturnType<typeof useUsage>} usage
 * @property {object[]} links the shovels and federation links that move no messages
 * @property {import('../domain/survey.js').Survey & {error: *}} queues found is null until the first scan
 * @property {{bad: number, warn: number, info: number}} counts of all problems, by tone
 */

/** Provides the result of useFindingsOf to the pages. */
export const FindingsContext = createContext(null);

/** @returns {Findings} */
export const useFindings = () => useContext(FindingsContext);

/** @param {string} vhost '' is all @param {number} pages how many pages of queues to scan @returns {Findings} */
export function useFindingsOf(vhost, pages) {
  const [refreshing] = usePref('refresh', 'live');
  const cluster = usePoll(may.monitor() ? '/cluster' : null);
  const alarms = usePoll('/overview?columns=alarms').data?.alarms || [];
  const usage = useUsage(vhost);
  const nodes = cluster.data ? clusterProblems(cluster.data) : [];
  const linksPath = `${vhost ? at('links', vhost) : '/links'}?columns=${linkColumns}`;
  const links = (usePoll(may.monitor() ? linksPath : null, { pace: refreshing ? linksPace : 0 }).data || []).filter(troubleOf);
  const scanned = useSurvey(vhost, pages, `${nodes.map((p) => p.id)} ${cluster.data?.queues_down}`);
  // A node that is down is one problem, not one for each queue with a replica there.
  const down = nodes.find((p) => p.id.startsWith('down '));
  const queues = down && scanned.found ? { ...scanned, found: scanned.found.filter((f) => f.problem.id !== 'members') } : scanned;
  const counts = { bad: alarms.length + links.length, warn: 0, info: 0 };
  for (const { tone } of [...nodes, ...(queues.found || []).map((f) => f.problem).filter((p) => !down || !ofDownNode.includes(p.id))]) counts[tone]++;
  for (const { tone } of usage.problems) counts[tone]++;
  return { cluster, nodes, alarms, usage, links, queues, counts };
}

// useSurvey scans the queues periodically, and at once after a change made here or when the nodes' state changes.
function useSurvey(vhost, pages, nodeState) {
  const [state, set] = useState({ found: null, seen: 0, total: 0, error: null });
  const [refreshing] = usePref('refresh', 'live');
  useEffect(() => {
    let abort = null;
    let timer = 0;
    const cancel = () => {
      clearTimeout(timer);
      abort?.abort();
    };
    const next = () => (document.hidden ? (timer = setTimeout(next, 1000)) : look());
    const look = async () => {
      cancel();
      abort = new AbortController();
      const { signal } = abort;
      const began = performance.now();
      // A scan shows its results page by page only once it has seen more queues than the last.
      const partial = (part) => { if (!signal.aborted) set((old) => (part.seen > old.seen ? { ...part, error: null } : old)); };
      const result = await survey(vhost, pages, signal, partial).then((all) => ({ ...all, error: null }), (error) => ({ error }));
      if (signal.aborted) return;
      set((old) => ({ ...old, ...result }));
      if (refreshing) timer = setTimeout(next, Math.max(pace, (performance.now() - began) * share));
    };
    const poller = { path: '/queues', wake: look, cancel, stop: cancel };
    pollers.add(poller);
    look();
    return () => {
      pollers.delete(poller);
      cancel();
    };
  }, [vhost, pages, nodeState, !refreshing]);
  return state;
}
