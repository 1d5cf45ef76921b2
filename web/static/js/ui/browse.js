/** A hook that browses a queue page by page without consuming, however long the search takes. */
import { useState, useEffect, useRef } from '../core/dom.js';
import { get, query } from '../core/api.js';

const pageSize = 50;
const rounds = 25; // requests per search; each scans at most 20,000 messages
const nothing = { messages: [], cursor: '', examined: 0, total: undefined, running: true, error: null };

/**
 * @param {string} path the browse endpoint @param {object} params its conditions and order
 * @returns {{messages: object[], cursor: string|null, examined: number, total: number|undefined, running: boolean, error: Error|null,
 *   more: () => void, stop: () => void, again: () => void}}
 * cursor is null at the end; more continues the search, and again restarts it
 */
export function useBrowse(path, params) {
  const [state, set] = useState(nothing);
  const abort = useRef(null);
  const search = async (from) => {
    abort.current?.abort();
    const mine = new AbortController();
    abort.current = mine;
    let s = { ...from, running: true, error: null };
    set((old) => ({ ...s, messages: from === nothing ? old.messages : s.messages }));
    const want = s.messages.length + pageSize;
    try {
      for (let i = 0; i < rounds && s.running; i++) {
        const a = await get(path + query({ ...params, limit: want - s.messages.length, cursor: s.cursor }), { signal: mine.signal });
        const messages = [...s.messages, ...a.messages];
        const running = i + 1 < rounds && a.cursor !== null && messages.length < want;
        s = { messages, cursor: a.cursor, examined: s.examined + a.examined, total: a.total, running, error: null };
        set(s);
      }
    } catch (error) {
      if (abort.current === mine) set({ ...s, running: false, error: error.name === 'AbortError' ? null : error });
    }
  };
  useEffect(() => {
    search(nothing);
    return () => { const last = abort.current; abort.current = null; last?.abort(); };
  }, [path, JSON.stringify(params)]);
  return { ...state, more: () => search(state), stop: () => abort.current?.abort(), again: () => search(nothing) };
}
