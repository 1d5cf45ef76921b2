/**
 * Routing by the URL's hash, as in #/queues/shop/orders?page=2. Segments are percent-encoded once, so a name
 * may contain any character.
 */
import { useState, useEffect } from './dom.js';

/**
 * Splits a hash into decoded segments and its query.
 * @param {string} hash
 * @returns {{segments: string[], query: Record<string,string>, key: string}} key identifies the page, whatever its query
 */
function parseHash(hash) {
  const text = hash.replace(/^#?\/?/, '');
  const at = text.indexOf('?');
  const path = at < 0 ? text : text.slice(0, at);
  const query = Object.fromEntries(new URLSearchParams(at < 0 ? '' : text.slice(at + 1)));
  const segments = path === '' ? [] : path.split('/').map(decode);
  // A typed address may have amqpd@host where href writes amqpd%40host. Both are one page, which must not be drawn anew.
  return { segments, query, key: segments.map(encodeURIComponent).join('/') };
}

function decode(segment) {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment; // a stray % in a hand-typed URL
  }
}

/**
 * Builds a link from segments and a query, omitting empty values.
 * @param {string[]} segments
 * @param {Record<string,*>} [query]
 */
export function href(segments, query = {}) {
  const set = Object.entries(query).filter(([, v]) => v !== undefined && v !== null && v !== '' && v !== false);
  const text = new URLSearchParams(set.map(([k, v]) => [k, String(v)])).toString();
  return '#/' + segments.map(encodeURIComponent).join('/') + (text ? '?' + text : '');
}

/** Navigates to a link built by href. */
export function go(address) {
  location.hash = address;
}

/**
 * Changes query parameters without adding a history entry.
 * @param {Record<string,*>} patch an empty value removes its parameter
 */
export function patchQuery(patch) {
  const { segments, query } = parseHash(location.hash);
  history.replaceState(null, '', href(segments, { ...query, ...patch }));
  window.dispatchEvent(new HashChangeEvent('hashchange'));
}

/** The current route, as returned by parseHash. */
export function useRoute() {
  const rendered = location.hash;
  const [route, set] = useState(() => parseHash(rendered));
  useEffect(() => {
    const listener = () => set(parseHash(location.hash));
    window.addEventListener('hashchange', listener);
    if (location.hash !== rendered) listener(); // an effect runs only after the paint, so it may have missed an event
    return () => window.removeEventListener('hashchange', listener);
  }, []);
  return route;
}

// Links to individual objects.

/** @param {string} vhost @param {string} name */
export const queueHref = (vhost, name, query = {}) => href(['queues', vhost, name], query);
/** The page that shows a queue's or a stream's messages. @param {{vhost: string, name: string, type?: string}} q */
export const messagesHref = (q) => href([q.type === 'stream' ? 'stream' : 'messages', q.vhost, q.name]);
/** @param {string} vhost @param {string} name '' is the default exchange */
export const exchangeHref = (vhost, name, query = {}) => href(['exchanges', vhost, name || 'amq.default'], query);
/** @param {string} name */
export const connectionHref = (name) => href(['connections', name]);
/** @param {string} name */
export const channelHref = (name) => href(['channels', name]);
/** @param {string} vhost @param {string} name */
export const policyHref = (vhost, name, operator) => href([operator ? 'operator-policies' : 'policies'], { vhost, edit: name });
