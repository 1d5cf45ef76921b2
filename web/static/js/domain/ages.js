/** Rules that detect messages and clients that take too long; see problems.js. */
import { duration, plural } from '../core/format.js';

// Seconds from which each age is a problem.
const longHold = 300;
const longLag = 120;
const longWait = 3600;

/** An age from the API. @param {number} seconds */
export const age = (seconds) => (seconds === 0 ? '< 1 s' : duration(seconds * 1000));

/** Sorts consumers or connections: the longest hold first, then the slowest. @param {object[]} rows */
export const slowestFirst = (rows) => [...rows].sort((a, b) => b.oldest_unacked_age_seconds - a.oldest_unacked_age_seconds || a.consume_rate - b.consume_rate);

// delay says who is late. The node judges that, by each client's usual time for a job.
function delay(q) {
  if (q.slow_consumers > 0) return { blames: 'slowest', title: `${q.slow_consumers} of ${plural(q.consumers, 'consumer')} hung or far slower than the fastest` };
  if (q.oldest_unacked_age_seconds >= longHold) return { blames: 'slowest', title: `A consumer has held a message for ${age(q.oldest_unacked_age_seconds)}` };
  return { blames: 'getters', title: 'A client does not settle what it took with basic.get' };
}

/** @type {((queue: *) => *)[]} */
export const ageRules = [
  (q) => (q.slow_consumers > 0 || q.delivery_overdue) && !q.stuck && {
    id: 'slow', tone: 'warn', weight: 63, ...delay(q),
    next: 'No other consumer gets the messages that it holds. Closing its connection requeues them, and a lower prefetch leaves it fewer.',
  },
  (q) => q.slowest_group?.lag_seconds >= longLag && {
    id: 'lag', tone: 'warn', weight: 62, title: `The group “${q.slowest_group.name}” is ${age(q.slowest_group.lag_seconds)} behind`,
    next: 'Start its consumer or make it faster, before retention removes what it has not read. Resetting its offset skips the backlog.',
  },
  (q) => q.oldest_message_age_seconds >= longWait && q.consumers > 0 && q.state !== 'paused' && {
    id: 'old', blames: 'consumers', tone: 'warn', weight: 45, title: `The oldest message has waited ${age(q.oldest_message_age_seconds)}`,
    next: 'The consumers are behind, keep returning it, or always find a higher priority. Add consumers, or look at it on the Messages page.',
  },
];

/** The headings and words of these problems. */
export const ageKinds = { slow: ['Slow or hung consumers', 'slow consumer'], lag: ['Stream groups that are behind', 'lagging'], old: ['Old messages', 'old messages'] };

/** The queue columns that these rules need. */
export const ageColumns = ['oldest_message_age_seconds', 'oldest_unacked_age_seconds', 'slow_consumers', 'slowest_group', 'stuck', 'delivery_overdue'];
