/** Rules about tenants and disk use, each with advice. */
import { bytes, count, rate, rateOf } from '../core/format.js';

const nearlyFull = 0.9; // of a quota
const floodRate = 1000; // messages a second
const floodShare = 0.8; // of all publishes

const nouns = { stream: 'the stream', delayed: 'the delayed exchange' };
const remedies = {
  stream: 'Consuming does not shrink a stream: lower its retention.',
  delayed: 'Its messages stay until they are due, or until the exchange is deleted.',
  retained: 'Delete those that are no longer needed.',
};

// largestShare describes an item of "largest" in GET /disk-use.
function largestShare(h) {
  const what = h.kind === 'retained' ? 'the retained messages' : `${nouns[h.kind] || 'the queue'} “${h.name}”`;
  return `The largest share, ${bytes(h.stored_bytes)}, is in ${what} of “${h.vhost}”.`;
}

const blame = (h) => `${largestShare(h)} ${remedies[h.kind] || 'Consume or purge it.'}`;

/**
 * Says what fills a node's volume. It advises deleting messages only if the node has found one holder to be the cause.
 * @param {object|undefined} use GET /disk-use @param {string} name the node's @param {number} lacking bytes up to the alarm's limit
 */
export function diskCause(use, name, lacking) {
  const n = use?.nodes.find((node) => node.name === name);
  if (n?.outside_bytes === undefined) return 'Free some space.';
  const messages = (n.kinds.messages ?? 0) + (n.kinds.streams ?? 0) + (n.kinds.transient ?? 0);
  const other = n.used_bytes - messages;
  const foreign = (size, where) => `${bytes(size)} are in ${where}, and only ${bytes(messages)} in message files. Look for backups and logs, or enlarge the volume.`;
  if (lacking > n.used_bytes + n.outside_bytes) {
    return `The limit exceeds the whole volume: lower disk-free-limit. ${n.main_holder ? largestShare(n.main_holder) : ''}`;
  }
  if (n.main_holder) return blame(n.main_holder);
  if (messages >= Math.max(other, n.outside_bytes)) return `Message files take ${bytes(messages)}, but no single queue explains that.`;
  return other >= n.outside_bytes ? foreign(other, 'other files in the data directory') : foreign(n.outside_bytes, 'files outside the data directory');
}

/** @param {object|undefined} vhost from GET /vhosts */
export const publishRate = (vhost) => rateOf(vhost?.message_stats, 'publish') ?? 0;

function quotaProblems(v, largest) {
  const size = `${bytes(v.stored_bytes)} of ${bytes(v.max_stored_bytes)}`;
  const advice = () => {
    const holder = largest.find((h) => h.vhost === v.name && h.stored_bytes >= v.stored_bytes / 2);
    return `${holder ? blame(holder) : 'No single queue is known to hold most of it.'} You can also raise max-stored-bytes.`;
  };
  return [
    v.blocked && { tone: 'bad', title: `“${v.name}” has reached its quota: ${size}`, next: `Its publishers are blocked. ${advice()}` },
    !v.blocked && v.max_stored_bytes > 0 && v.stored_bytes >= nearlyFull * v.max_stored_bytes
      && { tone: 'warn', title: `“${v.name}” is near its quota: ${size}`, next: advice() },
    v.throttled && !v.blocked && {
      tone: 'warn', title: `“${v.name}” is slowed to ${count(v.max_publish_rate)} messages a second`,
      next: 'Its publishers wait, and nothing is dropped. Raise max-publish-rate if they need more.',
    },
  ];
}

function flood(use, vhosts) {
  const [first, ...rest] = [...vhosts].sort((a, b) => publishRate(b) - publishRate(a));
  const own = publishRate(first);
  const all = rest.reduce((sum, v) => sum + publishRate(v), own);
  return own >= floodRate && own < all && own >= floodShare * all && use.vhosts.find((v) => v.name === first.name)?.max_publish_rate === null && {
    tone: 'info', title: `“${first.name}” publishes most of the messages: ${rate(own)} of ${rate(all)}`,
    next: 'If other virtual hosts suffer, give it a max-publish-rate.',
  };
}

// filling warns before the alarm, once one holder is larger than the room that is left on its node.
function filling(use, node) {
  const room = node.disk_free - node.disk_free_limit;
  const holder = use.largest.find((h) => h.node === node.name);
  return !node.disk_free_alarm && holder?.stored_bytes > room && {
    tone: 'warn', title: `The disk of ${node.name} is filling up: ${bytes(Math.max(room, 0))} are left before its alarm`, next: diskCause(use, node.name, 0),
  };
}

const setAside = (node) => node.damaged_files > 0 && {
  tone: node.disk_free_alarm ? 'bad' : 'warn',
  title: `${node.name} has set aside ${bytes(node.damaged_files_size)} of damaged data${node.disk_free_alarm ? ', which count toward its disk alarm' : ''}`,
  next: 'Messages may be missing; the node’s log says which. On that node, “amqpd damaged” lists the files. '
    + 'They stay until you run “amqpd damaged --delete”.',
  unlisted: true,
};

/**
 * @param {object} use GET /disk-use @param {object[]} vhosts GET /vhosts @param {object[]} nodes GET /nodes
 * @returns {{tone: string, title: string, next: string, unlisted?: boolean}[]} unlisted: the Usage page has no more to say
 */
export const usageProblems = (use, vhosts, nodes) => [
  ...use.vhosts.flatMap((v) => quotaProblems(v, use.largest)), ...nodes.map((n) => filling(use, n)), ...nodes.map(setAside),
  ...use.throttled_users.map((name) => ({
    tone: 'warn', title: `The user “${name}” is slowed by max-publish-rate`, next: 'Its publishers wait, and nothing is dropped. Change it under Limits.',
  })),
  flood(use, vhosts),
].filter(Boolean);
