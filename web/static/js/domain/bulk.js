/** What an action on many queues does to each of them. */
import { plural } from '../core/format.js';
import { waitsForNode } from './availability.js';
import { allowance } from './loss.js';

/**
 * @typedef {object} Step
 * @property {string} effect what the user is told
 * @property {[method: string, suffix: string]} [request] on the queue's path; absent if the queue is left alone
 * @property {number} [loses] how many messages; Infinity if that is unknown
 */

const words = { dlx: 'dead-lettering' };
const purged = ['ready', 'delayed', 'prepared'];
const deleted = ['ready', 'unacknowledged', 'delayed', 'prepared', 'dlx'];

/** The queue columns that the plans need. */
export const planColumns = ['name', 'vhost', 'type', 'state', 'unavailable', 'consumers', 'messages', ...deleted.map((s) => `messages_${s}`)].join();

const amount = (q, state) => q[`messages_${state}`] ?? 0;
const sum = (q, states) => states.reduce((n, state) => n + amount(q, state), 0);
const listed = (q, states) => states.filter((s) => amount(q, s) > 0).map((s) => plural(amount(q, s), `${words[s] ?? s} message`)).join(', ');
const atMost = (shown) => `?max-messages=${allowance(shown)}`;
const isUnknown = (q) => q.messages === undefined || Boolean(q.unavailable);

/** @returns {Step} */
function purge(q) {
  if (q.type === 'stream') return { effect: 'Left alone: a stream cannot be purged.' };
  if (isUnknown(q)) return { effect: 'Left alone: it is unavailable, and its number of messages is unknown.' };
  const kept = q.messages_unacknowledged > 0 ? ` Keeps ${listed(q, ['unacknowledged'])}.` : '';
  const loses = sum(q, purged);
  if (loses === 0) return { effect: `Left alone: it has nothing to purge.${kept}` };
  return { effect: `Discards ${listed(q, purged)}.${kept}`, request: ['DELETE', `/contents${atMost(loses)}`], loses };
}

/** @returns {Step} */
function remove(q) {
  if (waitsForNode(q)) return { effect: 'Left alone: it cannot be deleted while its node is down. “Delete queue” on its page lists the alternatives.' };
  if (isUnknown(q)) return { effect: 'Discards an unknown number of messages: it is unavailable.', request: ['DELETE', ''], loses: Infinity };
  const cancels = q.consumers > 0 ? ` Cancels ${plural(q.consumers, 'consumer')}.` : '';
  if (q.type === 'stream') { // a stream has no if-empty, which would be atomic
    if (q.messages === 0) return { effect: 'Left alone: a stream could get messages meanwhile. Delete it on its page.' };
    return { effect: `Discards ${plural(q.messages, 'message')}, and the stored offsets.${cancels}`, request: ['DELETE', atMost(q.messages)], loses: q.messages };
  }
  const loses = sum(q, deleted);
  if (loses === 0) return { effect: `Empty, and deleted only if it still is.${cancels}`, request: ['DELETE', '?if-empty=true&strict=true'] };
  return { effect: `Discards ${listed(q, deleted)}.${cancels}`, request: ['DELETE', atMost(loses)], loses };
}

/** @type {{verb: string, past: string, text: string, danger?: boolean, plan: (queue: Record<string, any>) => Step}[]} */
export const bulkActions = [
  {
    verb: 'Pause', past: 'paused', text: 'Consumers get nothing, while publishing, expiry and limits go on.',
    plan: (q) => ({ effect: q.state === 'paused' ? 'Stays paused.' : 'Stops its deliveries.', request: ['PUT', '/pause'] }),
  },
  {
    verb: 'Resume', past: 'resumed', text: 'Consumers get messages again.',
    plan: (q) => ({ effect: q.state === 'paused' ? 'Delivers again.' : `Its state is “${q.state}”.`, request: ['PUT', '/resume'] }),
  },
  { verb: 'Purge', past: 'purged', text: 'The queues and their bindings stay.', danger: true, plan: purge },
  { verb: 'Delete', past: 'deleted', text: 'Their bindings are deleted with them.', danger: true, plan: remove },
];
