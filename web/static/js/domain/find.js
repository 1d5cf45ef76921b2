/** The search of all places: its conditions, and the words for where a message is or how it has left. */
import { exchangeLabel, plural, time } from '../core/format.js';
import { group } from '../core/group.js';

/**
 * @typedef {object} Place the number of matches in a queue, a stream, a delayed exchange or a removal
 * @property {string} vhost
 * @property {string} place queue, delayed, stream or bin
 * @property {string} queue the name of the queue or exchange
 * @property {string} [removal]
 * @property {number} messages
 */

/** @typedef {Record<string, any>} Match a message of GET /api/find, with its vhost and a key that is unique in its search */

/** The usual ways in which a message leaves. @type {Record<string, string>} */
export const fates = {
  acked: 'Acknowledged', rejected: 'Rejected', expired: 'Expired', maxlen: 'Over the length limit', delivery_limit: 'Delivered too often',
  unroutable: 'Unroutable', duplicate: 'Duplicate', taken: 'Taken by consume or get', purged: 'Purged', discarded: 'Discarded', deleted: 'Deleted',
};

/** The API's condition for each parameter of the URL. */
export const conditionNames = {
  id: 'message_id', header: 'header', body: 'body', queue: 'queue', fate: 'fate', since: 'since', until: 'until', removal: 'removal',
};

/** @param {Record<string, string>} q from the URL @returns {Record<string, string>} empty if nothing is searched for */
export const filterOf = (q) => Object.fromEntries(Object.entries(conditionNames).filter(([key]) => q[key]).map(([key, name]) => [name, q[key]]));

/** Reports whether a filter asks how or when messages have left, so that only the bin is searched. @param {Record<string, *>} filter */
export const isOnlyForBin = (filter) => ['removal', 'fate', 'since', 'until'].some((name) => filter[name]);

/** @param {Match|Place} found */
export const isInBin = (found) => found.place === 'bin';

/** Reports whether a message can be replayed or erased by itself. Those of a deleted stream cannot. @param {Match} m */
export const isCheckable = (m) => isInBin(m) && m.position !== undefined;

/** When a message has left, or else when it has arrived, in ms. @param {Match} m @returns {number} */
export const momentOf = (m) => m.left_at ?? m.arrived_at ?? m.timestamp ?? 0;

/** @type {Record<string, string>} */
const placeNouns = { queue: 'the queue', delayed: 'the delayed exchange', stream: 'the stream', bin: 'the bin, from' };

/** Names a place, as in: the stream “log”. @param {Match|Place} found @param {boolean} withVhost */
export const placeOf = (found, withVhost) => `${placeNouns[found.place]} “${exchangeLabel(found.queue)}”${withVhost ? ` of “${found.vhost}”` : ''}`;

/** @param {string} fate */
export const fateLabel = (fate) => fates[fate] ?? `Dropped (${fate.replaceAll('_', ' ')})`;

/**
 * Says in one line where a message is, or how, when and through whom it has left.
 * @param {Match} m @param {boolean} withVhost
 */
export function whereabouts(m, withVhost) {
  if (!isInBin(m)) return [`In ${placeOf(m, withVhost)}`, momentOf(m) > 0 && `since about ${time(momentOf(m))}`].filter(Boolean).join(' · ');
  const by = [m.user, m.consumer_tag].filter(Boolean).join(', ');
  return [fateLabel(m.fate), exchangeLabel(m.queue), withVhost && m.vhost, time(m.left_at), by && `by ${by}`].filter(Boolean).join(' · ');
}

/** Adds up the counts of each place. @param {Place[]} places @returns {Place[]} */
export function mergePlaces(places) {
  const same = group(places, (p) => JSON.stringify([p.vhost, p.place, p.queue, p.removal ?? '']), (p) => p);
  return [...same.values()].map((list) => ({ ...list[0], messages: total(list) }));
}

/** @param {{messages: number}[]} places */
export const total = (places) => places.reduce((sum, p) => sum + p.messages, 0);

/** @param {Place} place @param {boolean} withVhost */
export const amountIn = (place, withVhost) => `${plural(place.messages, 'message')} in ${placeOf(place, withVhost)}`;
