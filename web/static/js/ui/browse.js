/** A hook that browses a queue page by page without consuming, however long the search takes. */
import { useState, useEffect, useRef } from '../core/dom.js';
import { get } from '../core/api.js';

const pageSize = 50;
const rounds = 25; // requests per search; each scans at most 20,000 messages
const nothing = { messages: [], cursor: '', examined: 0, total: undefined, running: true, error: null };

/** Builds a query string without empty values. A list repeats its parameter. @param {Record<string,*>} values */
export function searchQuery(values) {
  const pairs = Object.entries(values).flatMap(([k, v]) => [v ?? ''].flat().map((one) => [k, String(one)]));
  return `?${new URLSearchParams(pairs.filter(([, v]) => v !== ''))}`;
}

const positionsPerRequest = 100; // proxies limit the length of a URL

/**
 * Yields all matches without their bodies, a page at a time. With exact among the params, each has the whole message
 * in its field exact.
 * @param {string} path the browse endpoint @param {Record<string,*>} params its conditions
 * @param {AbortSignal} [signal]
 */
export const allMatches = async function* (path, params, signal) {
  for (let i = 0; i < (params.position?.length ?? 1); i += positionsPerRequest) {
    const asked = { ...params, position: params.position?.slice(i, i + positionsPerRequest) };
    for (let cursor = ''; cursor !== null;) {
      const page = await get(path + searchQuery({ ...asked, limit: 500, truncate: 0, cursor }), { signal });
      yield page.messages;
      cursor = page.cursor;
    }
  }
};

/**
 * Reads messages again, and returns those that are still in their queue.
 * @param {string} path the browse endpoint @param {Record<string, any>[]} messages @param {Record<string, any>} [params]
 */
export async function readAgain(path, messages, params) {
  const found = [];
  for await (const page of allMatches(path, { ...params, position: messages.map((m) => m.position) })) found.push(...page);
  return found;
}

/**
 * @param {string} path the browse endpoint @param {Record<string, any>} params its conditions and order
 * @returns {{messages: Record<string, any>[], cursor: string|null, examined: number, total: number|undefined, running: boolean, error: Error|null,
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
        const asked = searchQuery({ ...params, limit: want - s.messages.length, cursor: s.cursor });
        const a = await get(path + asked, { signal: mine.signal });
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
