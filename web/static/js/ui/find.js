/** A hook that searches every place of some virtual hosts for messages. */
import { useState, useEffect, useRef } from '../core/dom.js';
import { at, get } from '../core/api.js';
import { mergePlaces, momentOf } from '../domain/find.js';
import { searchQuery } from './browse.js';

/**
 * @typedef {object} Search
 * @property {import('../domain/find.js').Match[]} messages the first matches that were found, in order of time
 * @property {import('../domain/find.js').Place[]} places counts all matches
 * @property {number} examined
 * @property {string[]} notSearched sentences
 * @property {import('../domain/bin.js').Removal[]} gaps the removals that lack messages
 * @property {number} answeredAt the end of the second in which the node last answered, in ms by the node's clock
 * @property {'running'|'stopped'|'done'} state
 */

/** Further matches are only counted. */
const mostShown = 200;

/** @type {Search} */
const fresh = { messages: [], places: [], examined: 0, notSearched: [], gaps: [], answeredAt: 0, state: 'running' };

/** @param {Search} s @param {string} vhost @param {Record<string, any>} page a response @param {boolean} isCount @returns {Search} */
function withPage(s, vhost, page, isCount) {
  const messages = (page.messages ?? []).map((m, i) => ({ ...m, vhost, key: s.messages.length + i }));
  const places = isCount ? page.places.map((p) => ({ ...p, vhost }))
    : messages.map(({ place, queue, removal }) => ({ vhost, place, queue, removal, messages: 1 }));
  return {
    ...s,
    messages: [...s.messages, ...messages].sort((a, b) => momentOf(a) - momentOf(b)),
    places: mergePlaces([...s.places, ...places]),
    examined: s.examined + page.examined,
    notSearched: [...new Set([...s.notSearched, ...page.not_searched])],
    gaps: [...new Map([...s.gaps, ...page.gaps].map((r) => [r.id, r])).values()],
  };
}

/**
 * @param {string[]} vhosts @param {Record<string, *>} filter @param {AbortSignal} signal
 * @param {(s: Search) => void} report is called after each response
 */
async function search(vhosts, filter, signal, report) {
  let s = fresh;
  let isCut = false; // a failure has left some matches uncounted
  /** @param {Response} response */
  const onResponse = (response) => {
    s = { ...s, answeredAt: (Date.parse(response.headers.get('Date')) || Date.now()) + 1000 };
  };
  report(s);
  for (const vhost of vhosts) {
    let cursor = '';
    try {
      while (cursor !== null) {
        const room = mostShown - s.messages.length;
        const asked = searchQuery({ ...filter, cursor, ...(room > 0 ? { limit: room } : { count: true }) });
        const page = await get(at('find', vhost) + asked, { signal, onResponse });
        s = withPage(s, vhost, page, room <= 0);
        cursor = page.next;
        report(s);
      }
    } catch (error) {
      if (signal.aborted) break;
      isCut ||= cursor !== '';
      s = { ...s, notSearched: [...s.notSearched, `The virtual host “${vhost}”: ${error.message}. ${error.reason ?? ''}`] };
    }
  }
  report({ ...s, state: signal.aborted || isCut ? 'stopped' : 'done' });
}

/**
 * @param {string[]} vhosts @param {Record<string, *>} filter
 * @returns {Search & {stop: () => void}}
 */
export function useFind(vhosts, filter) {
  const [state, set] = useState(fresh);
  const abort = useRef(null);
  useEffect(() => {
    if (vhosts.length === 0) return undefined; // they are not loaded yet
    const mine = new AbortController();
    abort.current = mine;
    search(vhosts, filter, mine.signal, (s) => abort.current === mine && set(s));
    return () => {
      abort.current = null;
      mine.abort();
    };
  }, [JSON.stringify([vhosts, filter])]);
  return { ...state, stop: () => abort.current?.abort() };
}
