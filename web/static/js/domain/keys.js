/**
 * Descriptions of queue and exchange arguments and of policy keys. One row covers both forms, such as the
 * argument x-message-ttl and the key message-ttl.
 */
import { span, bytes, count, plural } from '../core/format.js';

/**
 * @typedef {object} Words the display texts of an argument or a key
 * @property {string} [arg] the argument's name
 * @property {string} [key] the policy key's name
 * @property {'ms'|'bytes'} [type] the unit of a number
 * @property {string} label
 * @property {(value: *) => string} say describes a value's effect, as a clause
 * @property {string} [group] the heading under which forms offer it
 * @property {string} [badge] short form for lists
 */

/**
 * @typedef {object} Known the broker's description of a key, with its display texts
 * @property {string} name the argument's or the key's name
 * @property {'number'|'ms'|'bytes'|'text'|'choice'|'boolean'|'list'} type
 * @property {string} label @property {string} [group] @property {string} doc
 * @property {string[]} [choices] @property {number} [minimum] @property {number} [maximum]
 * @property {string} [needs] an argument without which this one is refused
 */

/** What each value of bin-keeps means. */
const kept = {
  dropped: 'the bin keeps the messages that no consumer has acknowledged',
  all: 'the bin also keeps acknowledged messages, so that they can be found and replayed',
  nothing: 'no message can be brought back from the bin',
};

const full = {
  'drop-head': 'the oldest messages are dropped',
  'reject-publish': 'new messages are rejected and publishers get a nack',
  'reject-publish-dlx': 'new messages are rejected and dead-lettered',
};
const locations = {
  'min-masters': 'new queues go to the node with the fewest queues',
  'client-local': 'new queues go to the node that the client is connected to',
  random: 'new queues go to a random node',
};
const retried = {
  all: 'every requeued message waits before its retry',
  failed: 'a message waits after basic.reject or when its channel closes, but not after basic.nack',
  returned: 'a message waits after basic.nack or basic.recover, but not after basic.reject',
  disabled: 'requeued messages do not wait',
};
const groupedBy = { routing_key: 'routing key', correlation_id: 'correlation ID' };
const fairBy = { ...groupedBy, user_id: 'user ID' };
const mirrored = { all: 'every node has a replica', exactly: 'a fixed number of nodes have a replica', nodes: 'the chosen nodes have a replica' };

const rateUnits = { s: 'a second', m: 'a minute', h: 'an hour', d: 'a day' };

/**
 * A rate such as 30/m in words: “30 messages a minute”. It returns '' for a value that is no rate.
 * @param {*} rate @param {string} one @param {string} [many]
 */
export function perUnit(rate, one, many) {
  const [, n, unit] = /^0*([1-9]\d*)\/([smhd])$/.exec(rate) || [];
  return unit ? `${plural(Number(n), one, many)} ${rateUnits[unit]}` : '';
}

const notARate = 'write a rate as 100/s, 30/m, 5/h or 1000/d';

/** @type {Words[]} */
const keys = [
  { arg: 'x-max-in-memory-length', key: 'max-in-memory-length', label: 'Max in memory', say: () => 'a memory limit has no effect: backlogs are kept on disk' },
  { arg: 'x-max-in-memory-bytes', key: 'max-in-memory-bytes', label: 'Max bytes in memory', say: () => 'a memory limit has no effect: backlogs are kept on disk' },
  {
    arg: 'x-message-ttl', key: 'message-ttl', type: 'ms', label: 'Message TTL', badge: 'TTL', group: 'Lifetime',
    say: (v) => `new messages expire ${span(v)} after they arrive`,
  },
  {
    arg: 'x-expires', key: 'expires', type: 'ms', label: 'Queue expiry', badge: 'Exp', group: 'Lifetime',
    say: (v) => `the queue is deleted after ${span(v)} without use`,
  },
  {
    arg: 'x-max-length', key: 'max-length', label: 'Max length', badge: 'Lim', group: 'Limits',
    say: (v) => `holds at most ${plural(v, 'message')}`,
  },
  {
    arg: 'x-max-length-bytes', key: 'max-length-bytes', type: 'bytes', label: 'Max length in bytes', badge: 'Lim B', group: 'Limits',
    say: (v) => `holds at most ${bytes(v)} of message bodies`,
  },
  {
    arg: 'x-overflow', key: 'overflow', label: 'Overflow', badge: 'Ovfl', group: 'Limits',
    say: (v) => `when it is full, ${full[v] || v}`,
  },
  {
    arg: 'x-dead-letter-exchange', key: 'dead-letter-exchange', label: 'Dead letter exchange', badge: 'DLX', group: 'Dead letters',
    say: (v) => `dead-lettered messages go to ${v ? `the exchange “${v}”` : 'the default exchange'}`,
  },
  {
    arg: 'x-dead-letter-routing-key', key: 'dead-letter-routing-key', label: 'Dead letter routing key', badge: 'DLK', group: 'Dead letters',
    say: (v) => `dead-lettered messages get the routing key “${v}”`,
  },
  {
    arg: 'x-dead-letter-strategy', key: 'dead-letter-strategy', label: 'Dead letter strategy', group: 'Dead letters',
    say: (v) => (v === 'at-least-once' ? 'dead-lettered messages are kept until the target confirms them' : 'messages are dead-lettered at most once'),
  },
  {
    arg: 'x-delivery-limit', key: 'delivery-limit', label: 'Delivery limit', badge: 'DlL', group: 'Dead letters',
    say: (v) => (v < 0 ? 'a message may be requeued any number of times' : `a message that was requeued ${plural(v, 'time')} is dropped or dead-lettered`),
  },
  {
    arg: 'x-consumer-timeout', key: 'consumer-timeout', type: 'ms', label: 'Consumer timeout', group: 'Consumers',
    say: (v) => `a consumer times out if a delivery stays unacknowledged for ${span(v)}`,
  },
  {
    arg: 'x-consumer-disconnected-timeout', key: 'consumer-disconnected-timeout', type: 'ms', label: 'Wait for a lost node', group: 'Consumers',
    say: (v) => `a quorum queue leaves messages with the consumers of a lost node for ${span(v)}`,
  },
  {
    arg: 'x-single-active-consumer', label: 'Single active consumer', badge: 'SAC', group: 'Consumers',
    say: (v) => (v ? 'one consumer at a time gets messages' : 'all consumers share the messages'),
  },
  {
    arg: 'x-max-priority', label: 'Maximum priority', badge: 'Pri', group: 'Consumers',
    say: (v) => `messages with a higher priority, up to ${count(v)}, are delivered first`,
  },
  {
    arg: 'x-max-delivery-rate', key: 'max-delivery-rate', label: 'Max delivery rate', badge: 'Rate', group: 'Rates and turns',
    say: (v) => (perUnit(v, 'message') ? `the queue delivers at most ${perUnit(v, 'message')}` : notARate),
  },
  {
    arg: 'x-fair-by', key: 'fair-by', label: 'Fair by', badge: 'Fair', group: 'Rates and turns',
    say: (v) => `a message’s key is its ${Object.hasOwn(fairBy, v) ? fairBy[v] : `header “${v}”`}, and the keys take turns`,
  },
  {
    arg: 'x-fair-max-unacked', key: 'fair-max-unacked', label: 'Max unacked per key', group: 'Rates and turns',
    say: (v) => `each key has at most ${plural(v, 'unacknowledged message')}`,
  },
  {
    arg: 'x-fair-max-rate', key: 'fair-max-rate', label: 'Max rate per key', group: 'Rates and turns',
    say: (v) => (perUnit(v, 'delivery') ? `each key gets at most ${perUnit(v, 'delivery', 'deliveries')}` : notARate),
  },
  {
    arg: 'x-delayed-retry-min', key: 'delayed-retry-min', type: 'ms', label: 'First retry after', badge: 'Retry', group: 'Retries',
    say: (v) => `a requeued message waits ${span(v)} before its first retry`,
  },
  {
    arg: 'x-delayed-retry-multiplier', key: 'delayed-retry-multiplier', label: 'Retry multiplier', group: 'Retries',
    say: (v) => `each retry waits ${v} times as long as the last`,
  },
  {
    arg: 'x-delayed-retry-max', key: 'delayed-retry-max', type: 'ms', label: 'Longest retry wait', group: 'Retries',
    say: (v) => `a retry waits at most ${span(v)}`,
  },
  { arg: 'x-delayed-retry-type', key: 'delayed-retry-type', label: 'Retry type', group: 'Retries', say: (v) => retried[v] || v },
  {
    arg: 'x-message-deduplication', key: 'message-deduplication', label: 'Deduplication', badge: 'Dedup', group: 'Duplicates',
    say: (v) => (v ? 'a message whose key is known is confirmed and dropped' : 'duplicates are kept'),
  },
  {
    arg: 'x-deduplication-header', key: 'deduplication-header', label: 'Deduplication key', group: 'Duplicates',
    say: (v) => `a message’s key is its ${v === 'message_id' ? 'message ID' : `header “${v}”`}`,
  },
  {
    arg: 'x-cache-ttl', key: 'cache-ttl', type: 'ms', label: 'Remember keys for', group: 'Duplicates',
    say: (v) => `a key stays known for ${span(v)} after its message has left`,
  },
  {
    arg: 'x-cache-size', key: 'cache-size', label: 'Remembered keys', group: 'Duplicates',
    say: (v) => `the queue remembers ${plural(v, 'key')} of the messages that left last`,
  },
  {
    arg: 'x-group-by', label: 'Group by', badge: 'Groups', group: 'Consumers',
    say: (v) => `messages with the same ${groupedBy[v] || `header “${v}”`} are delivered one at a time, in order`,
  },
  {
    arg: 'x-jms-groups', key: 'jms-groups', label: 'JMS groups', badge: 'JMSX', group: 'Consumers',
    say: (v) => (v ? 'messages with the same JMSXGroupID go to one consumer at a time' : 'JMSXGroupID is ignored'),
  },
  {
    key: 'health', label: 'Health', group: 'Consumers',
    say: (v) => (v === 'strict' ? 'messages that nobody consumes are always a warning' : 'a backlog and dropped messages are only info'),
  },
  {
    key: 'bin-keeps', label: 'The bin keeps', group: 'Consumers',
    say: (v) => kept[v] ?? kept.dropped,
  },
  {
    arg: 'x-delayed-delivery', key: 'delayed-delivery', label: 'Delayed delivery', badge: 'Delay', group: 'Waiting',
    say: (v) => (v ? 'a message waits for the time in its header x-delay or x-opt-delivery-time' : 'messages are not delayed'),
  },
  {
    arg: 'x-prepared-messages', label: 'Prepared messages', badge: 'Prepared', group: 'Waiting',
    say: (v) => (v ? 'a message with the header x-prepare waits for its commit or rollback' : 'messages cannot be prepared'),
  },
  {
    arg: 'x-prepare-timeout', key: 'prepare-timeout', type: 'ms', label: 'Prepare timeout', group: 'Waiting',
    say: (v) => `an undecided message is checked every ${span(v)}`,
  },
  {
    arg: 'x-prepare-check-exchange', key: 'prepare-check-exchange', label: 'Check exchange', group: 'Waiting',
    say: (v) => `questions about undecided messages go to ${v ? `the exchange “${v}”` : 'the default exchange'}`,
  },
  {
    arg: 'x-prepare-check-routing-key', key: 'prepare-check-routing-key', label: 'Check routing key', group: 'Waiting',
    say: (v) => `questions about undecided messages get the routing key “${v}”`,
  },
  {
    key: 'ha-mode', label: 'Mirroring', badge: 'HA', group: 'Mirroring',
    say: (v) => mirrored[v] || v,
  },
  {
    key: 'ha-params', label: 'Replicas or nodes', group: 'Mirroring',
    say: (v) => (Array.isArray(v) ? `replicas are on ${v.join(', ')}` : `there are ${count(v)} replicas in total`),
  },
  {
    key: 'ha-sync-mode', label: 'Synchronisation', group: 'Mirroring',
    say: (v) => (v === 'manual' ? 'a new replica gets only new messages until it is synchronised manually' : 'a new replica is synchronised while the queue keeps working'),
  },
  {
    key: 'ha-promote-on-shutdown', label: 'Promote on shutdown', group: 'Mirroring',
    say: (v) => (v === 'always' ? 'after a clean stop, an unsynced replica may be promoted' : 'after a clean stop, only an in-sync replica is promoted'),
  },
  {
    key: 'ha-promote-on-failure', label: 'Promote on failure', group: 'Mirroring',
    say: (v) => (v === 'always' ? 'after a crash, an unsynced replica may be promoted: messages can be lost' : 'after a crash, only an in-sync replica is promoted'),
  },
  {
    key: 'ha-sync-batch-size', label: 'Sync batch size', group: 'Mirroring',
    say: (v) => `a syncing replica gets at most ${plural(Number(v), 'message')} at a time`,
  },
  {
    arg: 'x-ha-min-in-sync', key: 'ha-min-in-sync', label: 'Minimum in sync', group: 'Mirroring',
    say: (v) => `a message is confirmed when ${v === 'majority' ? 'a majority of the replicas have it' : `${plural(Number(v), 'replica')} have it`}`,
  },
  { arg: 'x-queue-mode', key: 'queue-mode', label: 'Queue mode', say: () => 'the queue mode has no effect: backlogs are kept on disk' },
  { arg: 'x-queue-version', key: 'queue-version', label: 'Queue version', say: () => 'the queue version has no effect: there is one storage format' },
  {
    arg: 'x-queue-master-locator', key: 'queue-master-locator', label: 'Master locator (older name)', badge: 'ML', group: 'Storage',
    say: (v) => locations[v] || v,
  },
  {
    arg: 'x-queue-leader-locator', key: 'queue-leader-locator', label: 'Leader locator', group: 'Storage',
    say: (v) => (v === 'balanced' ? 'leaders are spread over the nodes' : 'the leader is on the node that the client is connected to'),
  },
  {
    arg: 'x-quorum-initial-group-size', label: 'Initial group size', group: 'Storage',
    say: (v) => `${count(v)} nodes have a replica initially`,
  },
  {
    arg: 'x-initial-cluster-size', key: 'initial-cluster-size', label: 'Initial cluster size', group: 'Storage',
    say: (v) => `${count(v)} nodes have a replica initially`,
  },
  {
    arg: 'x-member-placement-tag', key: 'member-placement-tag', label: 'Placement tag', group: 'Storage',
    say: (v) => `replicas are spread over the values of the node tag ${v}`,
  },
  { key: 'target-group-size', label: 'Target group size', group: 'Storage', say: (v) => `a quorum queue grows to ${plural(v, 'replica')}` },
  {
    arg: 'x-stream-filter-size-bytes', key: 'stream-filter-size-bytes', type: 'bytes', label: 'Stream filter size', group: 'Storage',
    say: (v) => `filters of ${bytes(v)}`,
  },
  { arg: 'x-stream-initial-offset', label: 'Initial offset', group: 'Storage', say: (v) => `the first message has the offset ${v}` },
  { arg: 'x-max-age', key: 'max-age', label: 'Max age', group: 'Limits', say: (v) => `messages older than ${v} are removed` },
  {
    arg: 'x-stream-max-segment-size-bytes', key: 'stream-max-segment-size-bytes', type: 'bytes', label: 'Max segment size', group: 'Storage',
    say: (v) => `files of at most ${bytes(v)}`,
  },
  { arg: 'x-queue-type', label: 'Queue type', say: (v) => `a ${v} queue` },
  {
    arg: 'alternate-exchange', key: 'alternate-exchange', label: 'Alternate exchange', badge: 'AE', group: 'Exchanges',
    say: (v) => `unroutable messages go to “${v}”`,
  },
  { arg: 'x-delayed-type', label: 'Delayed type', badge: 'DM', say: (v) => `after the delay it routes as a ${v} exchange` },
  { key: 'federation-upstream-set', label: 'Federation upstream set', say: (v) => `fetches from the upstream set “${v}”` },
  { key: 'federation-upstream', label: 'Federation upstream', say: (v) => `fetches from the upstream “${v}”` },
];

/** The routing type of a delayed exchange. It is not in the broker's table of keys. @type {Known} */
export const delayedType = {
  name: 'x-delayed-type', label: 'Delayed type', group: 'Exchanges', type: 'choice', choices: ['direct', 'topic', 'fanout', 'headers'],
  doc: 'How a delayed exchange routes a message once its delay is over.',
};

/** Finds a row by an argument's or a key's name. @param {string} name @returns {Words|undefined} */
export const keyOf = (name) => keys.find((k) => k.arg === name || k.key === name);

/** Describes the effect of an argument or key with this value. @param {string} name @param {*} value */
export function say(name, value) {
  const row = keyOf(name);
  const text = row?.say(value);
  return text ? text[0].toUpperCase() + text.slice(1) : `${name} is ${typeof value === 'object' ? JSON.stringify(value) : value}`;
}

/** Describes a policy definition in one sentence. @param {Record<string,*>} definition */
export const sentence = (definition) => {
  const parts = Object.entries(definition).map(([k, v]) => keyOf(k)?.say(v) || `${k} is ${JSON.stringify(v)}`);
  const text = parts.join('; ');
  return text ? `${text[0].toUpperCase()}${text.slice(1)}.` : '';
};

const types = { integer: 'number', nodes: 'list', 'integer or choice': 'text', rate: 'text' };

// known combines a row of the broker's table with its display texts.
function known(row, name) {
  const words = keyOf(name);
  return {
    name, label: words?.label || name, group: words?.group || 'More', type: words?.type || types[row.type] || row.type, doc: row.description,
    choices: row.type === 'choice' ? row.choices : undefined, minimum: row.minimum, maximum: row.maximum,
  };
}

/**
 * The arguments that have an effect on a queue type, or on an exchange.
 * @param {Record<string, any>[]} table the response of GET policy-keys @param {'classic'|'quorum'|'stream'|'exchange'} kind
 * @returns {Known[]}
 */
export const argumentsFor = (table, kind) => table
  .filter((r) => r.argument && r.argument !== 'x-queue-type' && !r.without_effect && (r.argument_kinds.includes(kind) || (kind === 'classic' && r.classic_with)))
  .map((r) => ({ ...known(r, r.argument), needs: r.argument_kinds.includes(kind) ? undefined : `x-${r.classic_with}` }));

/**
 * The keys allowed in a policy or operator policy.
 * @param {Record<string, any>[]} table the response of GET policy-keys @param {boolean} operator
 * @returns {Known[]}
 */
export const policyKeys = (table, operator) => table
  .filter((r) => r.key && !r.without_effect && r.policy_kinds.length > 0 && (!operator || r.operator))
  .map((r) => known(r, r.key));
