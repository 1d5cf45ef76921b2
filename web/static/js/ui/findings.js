/** The node's list of what is wrong. The frame fetches it once for all pages; the rules are in mgmt/findings. */
import { createContext, useContext, useEffect, useRef } from '../core/dom.js';
import { at, query } from '../core/api.js';
import { may } from '../core/session.js';
import { usePoll } from '../core/poll.js';

const few = 10; // findings per kind, except on the Health page
const rest = 20; // a tab's requests for findings take at most 1/rest of the node's time
const timeout = 15_000; // ms; a node that hangs must not go on looking healthy

/**
 * @typedef {object} Findings
 * @property {ReturnType<typeof usePoll>} report GET /health/findings; after an error its data is out of date
 * @property {Record<string, any>[]} active the findings that are not muted, most urgent first
 * @property {ReturnType<typeof usePoll>} cluster GET /cluster; it has no data for a user who may not monitor
 */

/** Provides the result of useFindingsOf to the pages. */
export const FindingsContext = createContext(null);

/** @returns {Findings} */
export const useFindings = () => useContext(FindingsContext);

/** Whether the node has found that its cluster has no majority, so that nothing can be changed. Only a monitoring user is told. */
export const useNoMajority = () => Boolean(useFindings().cluster.data?.waits_for);

/** @param {Record<string, any>[]} [findings] */
export const unmuted = (findings = []) => findings.filter((f) => !f.muted_until);

/** The colour of a finding. @param {Record<string, any>} f */
export const toneOf = (f) => ({ critical: 'bad', warning: 'warn' })[f.severity] || 'info';

/** @param {string} vhost '' is all @param {boolean} whole not only a few of each kind @returns {Findings} */
export function useFindingsOf(vhost, whole) {
  const report = usePoll(`/health/findings${vhost && at(vhost)}${query({ per_kind: whole ? '' : few })}`, { rest, timeout });
  const cluster = usePoll(may.monitor() ? '/cluster' : null);
  // Nodes and alarms have live updates, so their findings need not wait for the next poll.
  const c = cluster.data;
  useChange(c && [c.leader, c.queues_down, c.nodes.map((n) => [n.running, n.draining, n.leaving])].join(), report.again);
  const overview = usePoll('/overview?columns=alarms,waits_for').data;
  useChange(overview?.alarms?.length, report.again);
  useChange(overview && (overview.waits_for ?? ''), report.again);
  return { report, active: unmuted(report.data?.findings), cluster };
}

// useChange calls f when a value changes, but not when it first becomes known.
function useChange(value, f) {
  const last = useRef(value);
  useEffect(() => {
    if (last.current !== undefined && last.current !== value) f();
    last.current = value;
  }, [value]);
}
