/** Rules that detect queue problems, each with advice. */
import { count, duration, plural, rate, rateOf, span } from '../core/format.js';
import { lossRules } from './discards.js';
import { ageRules, ageKinds, ageColumns } from './ages.js';

/**
 * @typedef {object} Problem
 * @property {string} id
 * @property {'bad'|'warn'|'info'} tone
 * @property {number} weight the higher, the more urgent
 * @property {string} title
 * @property {string} next what to do
 * @property {'holders'|'getters'|'consumers'|'publishers'|'slowest'} [blames] the connections that cause it
 */

const limit = (q, key) => {
  const values = [q.arguments?.[`x-${key}`], q.effective_policy_definition?.[key]].filter((v) => typeof v === 'number');
  return values.length ? Math.min(...values) : undefined;
};

const replicas = (q, which) => (q.copies || []).filter(which).map((c) => c.node);
const ready = (c) => c.running && c.in_sync;

// back explains how a queue without a leader recovers: a node with all its messages must return.
function back(q) {
  const [lost] = replicas(q, (c) => c.lost);
  if (lost) {
    return `Its only in-sync replica was lost with ${lost}, which has been replaced. `
      + 'An administrator can force-promote another replica, which brings the queue back with its bindings but without the lost messages.';
  }
  const whole = replicas(q, (c) => c.in_sync);
  if (whole.length === 0) return `No client can use it. Its node ${q.node} is stopped or unreachable. The queue recovers when the node is back.`;
  return `No client can use it until ${whole.join(' or ')} is back, because no other replica has all messages. `
    + 'If that is not possible, an administrator can force-promote another replica.';
}

const scale = (n) => Math.min(9, Math.log10(n + 1)); // among equal problems, the larger is more urgent
const speed = (q, key) => rateOf(q.message_stats, key) ?? 0;
const served = (q) => q.consumers > 0 || speed(q, 'deliver_get') > 0; // basic.get needs no consumer
const hoarded = (q) => q.consumers > 0 && q.messages_ready === 0 && q.messages_unacknowledged >= 100 * q.consumers;
const setting = (q, key) => q.effective_policy_definition?.[key] ?? q.arguments?.[`x-${key}`];
// A queue that has never delivered and dead-letters what expires is the usual way to delay messages.
const delays = (q) => q.discarded?.expired > 0 && !q.message_stats?.deliver_get && setting(q, 'dead-letter-exchange') !== undefined;

const defaultPrepareTimeout = 60_000; // ms
const undecidedTimeouts = 3; // after which an undecided message is a problem

/**
 * Each rule takes a queue from the API and returns a problem, or nothing.
 * @type {((queue: *) => *)[]} a Problem
 */
const rules = [
  ...lossRules,
  ...ageRules,
  (q) => ['down', 'crashed', 'stopped'].includes(q.state) && {
    id: 'down', tone: 'bad', weight: 100, title: `The queue is ${q.state}`, next: back(q),
  },
  (q) => q.state === 'minority' && {
    id: 'minority', tone: 'bad', weight: 99, title: `Publishes are not confirmed: ${replicas(q, ready).length} of ${plural(q.copies.length, 'replica')} in sync`,
    next: `Publishers wait until more replicas are in sync. ${replicas(q, (c) => !c.running).length
      ? `Start ${replicas(q, (c) => !c.running).join(', ')}.` : 'They catch up automatically.'}`,
  },
  (q) => q.read_error && {
    id: 'unreadable', tone: 'bad', weight: 98,
    title: `${q.node} cannot read this queue’s next message: ${q.read_error.split('cannot be read now: ').pop()}`,
    next: 'The messages are kept. The node tries again every second, and then delivers them in order. Check the volume, the kernel log and the limit on open files.',
  },
  (q) => q.state === 'paused' && {
    id: 'paused', tone: 'warn', weight: 76, title: 'Deliveries are paused',
    next: 'Consumers get nothing, while publishing, expiry and limits go on. Resume the queue on its page.',
  },
  (q) => {
    const behind = replicas(q, (c) => c.running && !c.in_sync);
    return behind.length > 0 && q.state !== 'down' && {
      id: 'sync', tone: 'warn', weight: 70, title: `Not in sync: ${behind.join(', ')}`,
      next: setting(q, 'ha-sync-mode') === 'manual'
        ? 'They cannot take over until they have all messages. Synchronise the queue, or wait until the older messages are consumed.'
        : 'They cannot take over until they have caught up, which is automatic. If it takes long, check their disks and network.',
    };
  },
  (q) => {
    const away = replicas(q, (c) => !c.running);
    return away.length > 0 && !['down', 'minority'].includes(q.state) && {
      id: 'members', tone: 'warn', weight: 75, title: `Replicas down: ${away.join(', ')}`,
      next: 'The queue keeps working with fewer replicas. Start the nodes that are down.',
    };
  },
  (q) => {
    const most = limit(q, 'max-length');
    const drops = (setting(q, 'overflow') || 'drop-head') === 'drop-head';
    const length = q.messages_ready + (q.messages_delayed ?? 0) + (q.messages_prepared ?? 0);
    return most > 0 && length >= most && {
      id: 'full', blames: 'publishers', tone: 'bad', weight: 80, title: `The queue is full: ${count(length)} of ${count(most)} messages`,
      next: `${drops && q.messages_ready > 0 ? 'Each new message displaces the oldest.' : 'New messages are rejected.'} Add consumers, or raise max-length with a policy.`,
    };
  },
  (q) => {
    const most = limit(q, 'max-length-bytes');
    return most > 0 && q.message_bytes_ready >= most * 0.98 && {
      id: 'full-bytes', blames: 'publishers', tone: 'bad', weight: 80, title: 'The queue is full: it has reached its size limit',
      next: 'Add consumers, or raise max-length-bytes with a policy.',
    };
  },
  (q) => q.messages_ready > 0 && !served(q) && !q.stuck && !delays(q) && {
    id: 'nobody', blames: q.messages_unacknowledged > 0 ? 'holders' : 'publishers', tone: 'warn', weight: 60 + scale(q.messages_ready),
    title: `${plural(q.messages_ready, 'message')} and no consumers`,
    next: 'Start a consumer for this queue. If it is a dead-letter queue, inspect and redrive its messages on the Messages page.',
  },
  (q) => {
    const growth = q.messages_ready_details?.rate ?? 0;
    const midJob = speed(q, 'ack') === 0 && growth <= q.messages_unacknowledged; // the end of long jobs may make up for it
    return growth > 0.5 && served(q) && q.messages_ready > 100 && q.state !== 'paused' && !q.stuck && !midJob && {
      id: 'growing', blames: 'publishers', tone: 'warn', weight: 50 + scale(growth), title: `The backlog grows by ${rate(growth)}`,
      next: `Consumers take ${rate(speed(q, 'deliver_get'))} of ${rate(speed(q, 'publish'))}. Add consumers, raise their prefetch, or make them faster.`,
    };
  },
  (q) => q.stuck && !hoarded(q) && {
    id: 'stuck', blames: 'holders', tone: 'warn', weight: 65, title: `${plural(q.messages_unacknowledged, 'message')} unacknowledged, and no progress`,
    next: 'The clients that hold them have settled none for much longer than a job should take. Check them; closing their connection requeues the messages.',
  },
  (q) => q.stuck && hoarded(q) && {
    id: 'held', blames: 'holders', tone: 'warn', weight: 64, title: `Consumers hold ${plural(q.messages_unacknowledged, 'message')} and acknowledge none`,
    next: 'Check them: a consumer that never acknowledges keeps receiving messages. A prefetch limit caps how many it holds.',
  },
  (q) => {
    const again = speed(q, 'redeliver');
    return again >= 1 && again > speed(q, 'deliver_get') / 2 && {
      id: 'loop', blames: 'consumers', tone: 'bad', weight: 78, title: `Redelivery loop: ${rate(again)} are redelivered`,
      next: 'A consumer requeues messages as soon as it gets them; check its log. Retries make them wait, and a delivery limit removes them.',
    };
  },
  (q) => q.oldest_undecided_age > undecidedTimeouts * (limit(q, 'prepare-timeout') ?? defaultPrepareTimeout) && {
    id: 'undecided', blames: 'publishers', tone: 'warn', weight: 66,
    title: `A prepared message has had no decision for ${duration(q.oldest_undecided_age)}`,
    next: `${setting(q, 'prepare-check-exchange') === undefined ? 'The queue has no check exchange, so it asks nobody. Set one, or publish the decision.'
      : 'Nobody answers the queue’s questions. Check the application that consumes from the check exchange.'} The Messages page shows its ID, and can decide it.`,
  },
  (q) => {
    const ttl = limit(q, 'message-ttl');
    const kept = setting(q, 'dead-letter-exchange') !== undefined;
    const broken = q.dead_letter_exchange_missing || q.recent_loss_reason === 'unroutable'; // these have their own findings
    return ttl > 0 && q.messages_ready > 0 && !served(q) && !broken && {
      id: 'expiring', tone: 'info', weight: 40, title: `Messages expire ${span(ttl)} after they arrived`,
      next: kept ? 'They are then dead-lettered.' : 'They are then lost, because no dead letter exchange is set.',
    };
  },
];

// A stream is meant to keep its messages, so only these problems apply to it.
const ofStreams = ['paused', 'down', 'minority', 'sync', 'members', 'lag'];

/** Each kind of problem, by id: its heading, and the word for it in a list of queues. */
export const kinds = {
  losing: ['Queues that lose messages', 'losing'], 'no-exchange': ['Missing dead-letter exchanges', 'DLX missing'],
  ...ageKinds,
  down: ['Unavailable queues', 'down'], minority: ['Queues that cannot confirm', 'minority'], sync: ['Replicas not in sync', 'not in sync'],
  members: ['Replicas down', 'replica down'], full: ['Full queues', 'full'], 'full-bytes': ['Queues at their size limit', 'full'],
  nobody: ['Messages without consumers', 'no consumers'], growing: ['Growing backlogs', 'growing'], stuck: ['Consumers that acknowledge nothing', 'stuck'],
  held: ['Consumers that hold many messages', 'no acks'], loop: ['Redelivery loops', 'looping'], expiring: ['Messages that will expire unconsumed', 'expiring'],
  undecided: ['Old undecided messages', 'undecided'], paused: ['Paused queues', 'paused'],
  unreadable: ['Queues that wait for an unreadable disk', 'unreadable'],
};

/**
 * @param {object} queue
 * @returns {Problem[]}
 */
export const problems = (queue) => rules.map((rule) => rule(queue))
  .filter((found) => found && (queue.type !== 'stream' || ofStreams.includes(found.id))).sort((a, b) => b.weight - a.weight);

/** The queue columns that the rules need. */
export const columnsNeeded = [
  'recent_loss_percent', 'recent_loss_reason', 'dead_letter_exchange_missing', 'discarded', 'discarded_dead_lettered',
  'name', 'vhost', 'type', 'node', 'state', 'copies', 'consumers', ...ageColumns,
  'messages', 'messages_ready', 'messages_unacknowledged', 'messages_ready_details.rate', 'message_bytes_ready', 'arguments',
  'messages_delayed', 'messages_prepared', 'oldest_undecided_age', 'read_error', 'message_stats.deliver_get',
  'effective_policy_definition', ...['publish', 'deliver_get', 'redeliver', 'ack'].map((key) => `message_stats.${key}_details.rate`),
].join();
