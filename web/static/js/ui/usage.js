/** Disk use and quotas, for the findings of all pages. */
import { html } from '../core/dom.js';
import { at } from '../core/api.js';
import { may } from '../core/session.js';
import { usePoll } from '../core/poll.js';
import { usePref } from '../core/prefs.js';
import { bytes, plural } from '../core/format.js';
import { usageProblems } from '../domain/usage.js';
import { Note } from './parts.js';

const pace = 5000;
const mostNotes = 10;
const tones = ['bad', 'warn', 'info'];

/** Fetches the disk use and finds its problems. @param {string} vhost '' is all */
export function useUsage(vhost) {
  const [refreshing] = usePref('refresh', 'live');
  const options = { pace: refreshing ? pace : 0 };
  const poll = usePoll(vhost ? at('disk-use', vhost) : '/disk-use', options);
  const vhosts = usePoll('/vhosts?columns=name,message_stats.publish_details.rate', options).data || [];
  const nodes = usePoll(may.monitor() ? '/nodes?columns=name,disk_free,disk_free_limit,disk_free_alarm,damaged_files,damaged_files_size' : null, options).data || [];
  const problems = poll.data ? usageProblems(poll.data, vhosts, nodes) : [];
  return { poll, vhosts, problems: problems.sort((a, b) => tones.indexOf(a.tone) - tones.indexOf(b.tone)) };
}

/** A link to the Usage page. */
export const UsageLink = () => html`<a class="btn small" href="#/usage">See the usage</a>`;

/** The worst problems. @param {{usage: ReturnType<typeof useUsage>, here?: boolean, tone?: string}} props here: on the Usage page; tone: only those */
export const UsageNotes = ({ usage, here, tone }) => usage.problems.slice(0, mostNotes).filter((p) => !tone || p.tone === tone)
  .map((p) => html`<${Note} tone=${p.tone} title=${p.title} action=${!here && !p.unlisted && html`<${UsageLink} />`}>${p.next}<//>`);

/** Mentions the messages that are in no queue yet. @param {{usage: ReturnType<typeof useUsage>}} props */
export function InDelayedExchanges({ usage }) {
  const sum = (of) => (usage.poll.data?.vhosts || []).reduce((n, v) => n + of(v), 0);
  const messages = sum((v) => v.messages_in_delayed_exchanges);
  return messages > 0 && html`
    <p class="muted small"><a href="#/usage">Delayed exchanges hold ${plural(messages, 'more message')}, ${bytes(sum((v) => v.kinds.delayed))}.</a></p>`;
}
