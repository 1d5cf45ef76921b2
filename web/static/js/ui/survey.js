/** A hook that scans the queues for problems, and repeats the scan slowly. */
import { useState, useEffect } from '../core/dom.js';
import { survey } from '../domain/survey.js';

const pace = 15000;
const share = 20; // scans take at most 1/share of the node's time

/** @param {string} vhost '' is all @param {number} pages how many pages of queues to scan */
export function useSurvey(vhost, pages) {
  const [state, set] = useState({ found: null, seen: 0, total: 0, error: null });
  useEffect(() => {
    const abort = new AbortController();
    let timer = 0;
    let first = true;
    const look = async () => {
      const began = performance.now();
      try {
        // The first scan shows its results page by page; later scans replace them when complete.
        set({ ...(await survey(vhost, pages, abort.signal, (part) => { if (first && !abort.signal.aborted) set({ ...part, error: null }); })), error: null });
        first = false;
      } catch (error) {
        if (error.name === 'AbortError') return;
        set((old) => ({ ...old, error }));
      }
      if (!abort.signal.aborted) timer = setTimeout(look, Math.max(pace, (performance.now() - began) * share));
    };
    look();
    return () => { abort.abort(); clearTimeout(timer); };
  }, [vhost]);
  return state;
}
