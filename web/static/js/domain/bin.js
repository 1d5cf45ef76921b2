/** Puts the removals of GET /api/bin into words. */
import { count, plural, time } from '../core/format.js';
import { href } from '../core/router.js';

/**
 * @typedef {object} Removal
 * @property {string} id
 * @property {string} reason purged, discarded, deleted, history, changed, limit-lowered, dead-letters, reset or undefined
 * @property {string} kind queue, stream, exchange, vhost, directory or definitions
 * @property {string} vhost
 * @property {string} queue the name of the queue or exchange, or ''
 * @property {number} messages
 * @property {number} bytes
 * @property {string} user
 * @property {string} at
 * @property {string} until
 * @property {number} not_kept the messages that it lacks for want of room
 * @property {Record<string, number>} fates for a history, its messages by how they have left
 * @property {string} complete_since for a history, how far back it reaches
 * @property {boolean} incomplete
 * @property {boolean} vhost_replaced
 * @property {string[]} nodes
 * @property {string[]} steps for a directory, the commands that bring its messages back
 * @property {ChangedObject[]} objects what a change has deleted or overwritten, or the links and permissions of a virtual host
 * @property {ChangedObject[]} added the first definitions that an operation has added
 * @property {string} operation such as apply, or ''
 * @property {boolean} by_client it has what one user has removed over a messaging protocol within a minute
 */

/**
 * @typedef {object} ChangedObject a definition in a removal
 * @property {string} type
 * @property {string} vhost
 * @property {string} name
 * @property {string} text names it for people
 * @property {boolean} deleted as opposed to overwritten
 * @property {Record<string, any>} [was] its settings before the change, only in a list for one ID
 * @property {Record<string, any>} [is] the same for now, if it exists
 */

/** A client that binds and unbinds all day makes a change each minute. So many of each client are listed at first. */
const mostClientChanges = 3;

/**
 * Leaves out the earlier changes of each client.
 * @param {Removal[]} removals newest first
 */
export function withoutClientRoutine(removals) {
  /** @type {Map<string, number>} */
  const seen = new Map();
  return removals.filter((r) => {
    if (!r.by_client) return true;
    const client = JSON.stringify([r.vhost, r.user]);
    seen.set(client, (seen.get(client) ?? 0) + 1);
    return seen.get(client) <= mostClientChanges;
  });
}

/** Reports whether a definition is a user or a permission. @param {ChangedObject} o */
export const isAccess = (o) => o.type === 'user' || o.type.endsWith('permission');

/**
 * Names a definition, with its virtual host unless the reader knows that already.
 * @param {ChangedObject} o @param {string} vhost that of the removal, or ''
 */
export function labelOf(o, vhost) {
  const place = o.vhost && o.vhost !== vhost && o.type !== 'vhost' && !isAccess(o) ? ` in '${o.vhost}'` : '';
  return o.text[0].toUpperCase() + o.text.slice(1) + place;
}

/**
 * Returns settings as text by their names. Those inside a table, such as a policy's definition, get names of their own.
 * @param {Record<string, any>} settings @returns {Map<string, string>}
 */
function flatten(settings) {
  const isTable = (value) => value.constructor === Object && !value.toJSON; // a long number is an object with toJSON
  return new Map(Object.entries(settings).filter(([, value]) => value !== null).flatMap(([name, value]) => (isTable(value)
    ? Object.entries(value).map(([key, inner]) => /** @type {[string, string]} */ ([`${name}.${key}`, JSON.stringify(inner)]))
    : [[name, JSON.stringify(value)]])));
}

/**
 * Lists a definition's settings with their former and present values. For a binding, the settings in the label are left out.
 * @param {ChangedObject} o @returns {{name: string, was: string, is: string}[]}
 */
export function settingsOf(o) {
  const [was, is] = [flatten(o.was ?? {}), flatten(o.is ?? {})];
  return [...new Set([...was.keys(), ...is.keys()])]
    .filter((name) => o.type !== 'binding' || name.startsWith('arguments'))
    .map((name) => ({ name, was: was.get(name) ?? 'not set', is: is.get(name) ?? 'not set' }));
}

/**
 * Counts some definitions by their types, as in: 5 bindings, 1 policy.
 * @param {ChangedObject[]} objects
 */
function typesOf(objects) {
  /** @type {Map<string, number>} */
  const counts = new Map();
  for (const o of objects) counts.set(o.type, (counts.get(o.type) ?? 0) + 1);
  return [...counts.keys()].sort().map((type) => {
    const noun = type === 'vhost' ? 'virtual host' : type.replace('-', ' ');
    return plural(counts.get(type), noun, noun.replace(/y$/, 'ie') + 's');
  }).join(', ');
}

/** @type {Record<string, string>} */
const operations = { apply: 'an apply', import: 'an import', restore: 'a restore', migrate: 'a migration' };

/** @param {Removal} r a change */
function changeOf({ objects, operation }) {
  if (objects.length !== 1) return `${typesOf(objects)} that ${operations[operation] ?? 'a change'} has deleted or overwritten`;
  return objects[0].deleted ? objects[0].text : `the former settings of ${objects[0].text}`;
}

/**
 * Returns the heading of a removal in a list.
 * @param {Removal} r
 */
export function nameOf(r) {
  if (r.reason === 'changed') return r.objects.length === 1 ? labelOf(r.objects[0], r.vhost) : typesOf(r.objects);
  return r.kind === 'directory' ? r.nodes.join(', ') : r.queue || r.vhost || 'Unknown';
}

/**
 * Says how the messages of a history have left, as in: 5 expired, 2 rejected.
 * @param {Removal} r
 */
export const fatesOf = (r) => Object.entries(r.fates).map(([fate, n]) => `${count(n)} ${fate === 'acked' ? 'acknowledged' : fate.replace('_', ' ')}`).join(', ');

/**
 * Returns a removal as an undo without a filter sees it, which is without the acknowledged messages.
 * @param {Removal} r @returns {Removal}
 */
export function withoutAcked(r) {
  const { acked, ...others } = r.fates;
  return acked ? { ...r, messages: Object.values(others).reduce((sum, n) => sum + n, 0) } : r;
}

/** The link to the messages of a removal. @param {Removal} r */
export const searchHref = (r) => href(['messages'], { vhost: r.vhost, removal: r.id });

/**
 * Says which messages a removal lacks for want of room, or returns '' if it lacks none.
 * @param {Removal} r
 */
export function gapOf(r) {
  if (!r.not_kept) return '';
  const lacking = plural(r.not_kept, 'message');
  return r.reason === 'history' ? `Complete only since ${time(r.complete_since)}. There was no room for ${lacking} before that.`
    : `The quota of the virtual host has left no room for its oldest ${lacking}.`;
}

/**
 * Returns a sentence for each reason why a removal lacks messages.
 * @param {Removal} r
 */
export const lacksOf = (r) => [
  gapOf(r),
  r.incomplete && (r.reason === 'history' ? 'A node has crashed, so the history may lack the messages of the second before that.'
    : 'A failure interrupted the removal, so the bin has only some of its messages.'),
].filter(Boolean);

/**
 * Says what a removal has, as in: the deleted queue “orders” with 5 messages.
 * @param {Removal} r
 */
export function contentsOf(r) {
  const messages = plural(r.messages, 'message');
  if (r.reason === 'changed') return changeOf(r);
  if (r.kind === 'directory') return `the data that ${r.nodes.join(', ')} had before its reset`;
  if (r.kind === 'vhost') return `the deleted virtual host “${r.vhost}” with ${messages}`;
  if (r.reason === 'deleted') return `the deleted ${r.kind} “${r.queue}” with ${messages}`;
  if (r.reason === 'history') return `${messages} from the history of the ${r.kind} “${r.queue}”`;
  if (r.reason === 'limit-lowered') return `${messages} that a lowered limit dropped from “${r.queue}”`;
  if (r.reason === 'dead-letters') return `${plural(r.messages, r.kind === 'exchange' ? 'delayed message' : 'dead letter')} of “${r.queue}” that no queue took`;
  return r.queue ? `${messages} ${r.reason} from “${r.queue}”` : `${messages} whose ${r.kind} is not known`;
}

/**
 * Says in a few words what has happened.
 * @param {Removal} r
 */
export function reasonOf(r) {
  if (r.reason === 'changed') {
    const deleted = r.objects.filter((o) => o.deleted).length;
    const how = [deleted > 0 && 'deleted', deleted < r.objects.length && 'overwritten'].filter(Boolean).join(' or ');
    return r.operation in operations ? `${how} in ${operations[r.operation]}` : how;
  }
  if (r.reason === 'deleted') return `deleted ${r.kind === 'vhost' ? 'virtual host' : r.kind}`;
  if (r.reason === 'history') return `${r.kind} history`;
  return r.reason === 'undefined' ? `${r.kind} unknown` : r.reason.replace('-', ' ');
}

/**
 * Returns what a person must know before an undo.
 * @param {Removal} r
 * @param {boolean} elsewhere the messages go to another queue
 */
export function warningsOf(r, elsewhere) {
  const isDropped = r.reason === 'history' || r.reason === 'dead-letters';
  return [
    r.vhost_replaced && `The virtual host “${r.vhost}” was deleted since. Its name now belongs to a new one, which may have other users.`,
    r.reason === 'undefined'
      && `If the ${r.kind} had replicas, this may be a stale copy of messages that were consumed, or that another removal has too.`,
    !elsewhere && isDropped && r.kind === 'exchange' && 'The exchange routes these messages again, so bind a queue to it first.',
    !elsewhere && isDropped && r.kind !== 'exchange'
      && 'Fix the cause first, such as a TTL, a limit, a missing binding or a failing consumer. Otherwise these messages stay or end in the bin.',
    !elsewhere && r.reason === 'limit-lowered'
      && 'Raise the queue’s limit first, if it is still too low. Only the messages that fit return, and the others stay in the bin.',
    r.kind === 'stream' && r.messages > 0 && 'The messages keep their offsets, so the stream refuses publishes until all are back.',
    r.fates.acked > 0 && `The history keeps its ${plural(r.fates.acked, 'acknowledged message')}. Replay those from the search on the Messages page.`,
    ...lacksOf(r),
  ].filter(Boolean);
}

/**
 * Names what can take a removal's messages in place of their origin.
 * @param {Removal} r
 */
export const targetOf = (r) => (r.kind === 'stream' ? 'stream' : 'queue');

/**
 * Reports whether the messages cannot return to where they came from.
 * @param {Removal} r
 */
export const needsTarget = (r) => r.reason === 'undefined' || (r.reason === 'limit-lowered' && r.kind === 'stream');
