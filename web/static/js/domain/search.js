/** Message search: converts URL parameters to API conditions, and describes those in a sentence. */

/**
 * The conditions of a search, as parameters of browse and as the filter of a transfer.
 * @param {Record<string,string>} q from the URL: body, id, key, header, exchange, redelivered, older, younger,
 * selector, and the keys of clickedKeys
 * @returns {Record<string,*>} empty if everything matches
 */
export function conditions(q) {
  /** @type {Record<string,*>} */
  const c = {};
  if (q.body) c.body = q.body;
  if (q.id) c.message_id = q.id;
  if (q.key) c[/[*#]/.test(q.key) ? 'routing_key_pattern' : 'routing_key'] = q.key;
  if (q.exact_key) c.routing_key = q.exact_key;
  const headers = Object.keys(q).filter(isHeaderKey).map((k) => q[k]).filter(Boolean);
  if (headers.length > 0) c.header = headers.length === 1 ? headers[0] : headers;
  if (q.reason) c.death_reason = q.reason;
  if (q.source) c.death_queue = q.source;
  if (q.selector) c.selector = q.selector;
  if (q.exchange) c.exchange = q.exchange;
  if (q.redelivered) c.redelivered = q.redelivered;
  if (Number(q.older) > 0) c.older_than = String(Number(q.older) * 60);
  if (Number(q.younger) > 0) c.younger_than = String(Number(q.younger) * 60);
  return c;
}

const isHeaderKey = (key) => /^header\d*$/.test(key);

/** The URL parameters that a click on a count has set, and that have no field. @param {Record<string,string>} q */
export const clickedKeys = (q) => Object.keys(q)
  .filter((k) => q[k] && (['reason', 'source', 'exact_key'].includes(k) || (isHeaderKey(k) && k !== 'header')));

/**
 * The URL parameter that adds a condition on a header: header2, or else header3, and so on.
 * @param {Record<string,string>} q @param {string} name @param {string} value
 */
export function withHeader(q, name, value) {
  const condition = `${/[="]/.test(name) ? JSON.stringify(name) : name}=${value}`;
  let n = 2;
  while (q[`header${n}`] && q[`header${n}`] !== condition) n++;
  return { [`header${n}`]: condition };
}

// headerText describes name or name=value. A name with = is in double quotes.
function headerText(condition) {
  const [, name, value] = /^("(?:[^"\\]|\\.)*"|[^=]*)(?:=(.*))?$/s.exec(condition);
  return value === undefined ? `with a header ${name}` : `whose header ${name} is “${value}”`;
}

const says = {
  death_reason: (v) => `dead-lettered as “${v}”`,
  death_queue: (v) => `from the queue “${v}”`,
  selector: (v) => `that pass the selector “${v}”`,
  state: (v) => `that are ${v}`,
  position: (v) => `that were checked (${v.length})`,
  message_id: (v) => `with the ID “${v}”`,
  body: (v) => `whose body contains “${v}”`, routing_key: (v) => `with the routing key “${v}”`, routing_key_pattern: (v) => `whose routing key matches “${v}”`,
  header: headerText,
  exchange: (v) => `published to “${v}”`, redelivered: (v) => (v === 'true' ? 'that were delivered before' : 'that were never delivered'),
  older_than: (v) => `older than ${v / 60} min`, younger_than: (v) => `younger than ${v / 60} min`,
};

/** Describes conditions as a phrase to follow “messages”; '' if there are none. @param {Record<string,*>} c */
export const describe = (c) => Object.entries(c)
  .flatMap(([k, v]) => (k === 'header' ? [v].flat().map(says.header) : says[k](v))).join(' and ');
