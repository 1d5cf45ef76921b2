/** Message search: converts URL parameters to API conditions, and describes those in a sentence. */

/**
 * The conditions of a search, as parameters of browse and as the filter of a transfer.
 * @param {Record<string,string>} q from the URL: body, id, key, header, exchange, redelivered, older, younger
 * @returns {Record<string,string>} empty if everything matches
 */
export function conditions(q) {
  /** @type {Record<string,string>} */
  const c = {};
  if (q.body) c.body = q.body;
  if (q.id) c.message_id = q.id;
  if (q.key) c[/[*#]/.test(q.key) ? 'routing_key_pattern' : 'routing_key'] = q.key;
  if (q.header) c.header = q.header;
  if (q.exchange) c.exchange = q.exchange;
  if (q.redelivered) c.redelivered = q.redelivered;
  if (Number(q.older) > 0) c.older_than = String(Number(q.older) * 60);
  if (Number(q.younger) > 0) c.younger_than = String(Number(q.younger) * 60);
  return c;
}

const says = {
  message_id: (v) => `with the ID “${v}”`,
  body: (v) => `whose body contains “${v}”`, routing_key: (v) => `with the routing key “${v}”`, routing_key_pattern: (v) => `whose routing key matches “${v}”`,
  header: (v) => (v.includes('=') ? `whose header ${v.slice(0, v.indexOf('='))} is “${v.slice(v.indexOf('=') + 1)}”` : `with a header ${v}`),
  exchange: (v) => `published to “${v}”`, redelivered: (v) => (v === 'true' ? 'that were delivered before' : 'that were never delivered'),
  older_than: (v) => `older than ${v / 60} min`, younger_than: (v) => `younger than ${v / 60} min`,
};

/** Describes conditions as a phrase to follow “messages”; '' if there are none. @param {Record<string,string>} c */
export const describe = (c) => Object.entries(c).map(([k, v]) => says[k](Array.isArray(v) ? v.join(', ') : v)).join(' and ');
