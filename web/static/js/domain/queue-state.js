/** What the state of a queue means. */

/**
 * Whether no running replica can lead a queue or stream, so that it waits for a node or for a forced promotion.
 * @param {{state?: string}} [queue]
 */
export const isDown = (queue) => queue?.state === 'down' || queue?.state === 'leaderless';
