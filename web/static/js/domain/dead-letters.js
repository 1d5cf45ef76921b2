/** Turns the x-death header into a message's dead-letter history. */

const reasons = {
  rejected: 'Rejected by a consumer', expired: 'Expired', maxlen: 'Dropped by the length limit',
  'delivery-limit': 'Exceeded the delivery limit', delivery_limit: 'Exceeded the delivery limit',
};

/** A reason of x-death as text. @param {string} reason */
export const reasonText = (reason) => (Object.hasOwn(reasons, reason) ? reasons[reason] : `Dead-lettered: ${reason}`);

/**
 * @typedef {object} Death
 * @property {string} what the reason, as text
 * @property {string} queue the source queue
 * @property {string} exchange the exchange it had been published to; '' is the default exchange
 * @property {string} keys its routing keys
 * @property {number} count how often
 * @property {number} at the first time, ms since 1970, or 0
 */

/**
 * A message's dead-letter events, oldest first; empty if it was never dead-lettered.
 * @param {Record<string, any>} headers of the message; x-redriven holds what x-death said before a redrive
 * @param {'x-death'|'x-redriven'} [name]
 * @returns {Death[]}
 */
export function deathHistory(headers, name = 'x-death') {
  const deaths = Array.isArray(headers?.[name]) ? headers[name] : [];
  return [...deaths].reverse().filter((d) => d && typeof d === 'object').map((d) => ({
    what: reasonText(d.reason),
    queue: String(d.queue),
    exchange: String(d.exchange ?? ''),
    keys: [].concat(d['routing-keys'] || []).join(', '),
    count: Number(d.count) || 1,
    at: Number(d.time) * 1000 || 0,
  }));
}
