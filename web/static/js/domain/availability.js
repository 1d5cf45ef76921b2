/** What can be said about a queue whose leader cannot be reached. */
import { plural, time } from '../core/format.js';

/** Whether the queue's leader has not reported, so that its messages and clients are unknown. @param {Record<string, any>} q */
export const isUnreported = (q) => Boolean(q.unavailable || q.last_known);

/** A sentence about the length of such a queue. @param {Record<string, any>} q from a request with last_known=true */
export const lastLength = ({ last_known: last }) => (last
  ? `Last known length: ${plural(last.messages, 'message')}, at ${time(last.timestamp)}`
  : 'Its length is not known to this node');

/** Whether the broker refuses to delete a queue, because the node with its messages may still return. @param {Record<string, any>} q */
export const waitsForNode = (q) => q.unavailable === 'node_down';

/** The ways to get rid of a queue for which waitsForNode holds. @param {Record<string, any>} q @returns {string[]} */
export function waysToDelete(q) {
  if (q.exclusive || !q.durable) return ['Wait. Without a running replica, the broker deletes an exclusive or non-durable queue by itself.'];
  return [
    'Start the nodes that are down, and then delete the queue.',
    q.copies
      ? 'If they are gone for good, an administrator can force-promote a running replica. The queue can then be deleted.'
      : `If ${q.node} is gone for good, an administrator can bring the queue back empty with “amqpd queue promote QUEUE NODE”. It can then be deleted.`,
    'An administrator can also remove a node that is gone, on the Cluster page. That deletes every queue whose only complete replica was there.',
  ];
}
