/** Node-wide warnings: alarms and unroutable messages. */
import { html } from '../core/dom.js';
import { usePoll } from '../core/poll.js';
import { bytes, count, rate, rateOf } from '../core/format.js';
import { Note } from './parts.js';

const words = {
  memory: (a) => ['Memory alarm', `${bytes(a.now)} of ${bytes(a.limit)} are used. Consume messages, or give the node more memory.`],
  'disk space': (a) => ['Disk alarm', `${bytes(a.now)} are free, below the limit of ${bytes(a.limit)}. Consume messages, or free some space.`],
};

/** The active alarms. They are shown on every page, because they block all publishers. */
export function Alarms() {
  const { data } = usePoll('/overview?columns=alarms');
  const all = data?.alarms || [];
  if (all.length === 0) return null;
  return html`
    <div class="alarms">${all.map((a) => {
    const [title, next] = words[a.resource](a);
    return html`<${Note} key=${`${a.node} ${a.resource}`} tone="bad" title=${`${title} on ${a.node}`}>Publishers are blocked: ${next}<//>`;
  })}</div>`;
}

/** A warning about unroutable messages. @param {{stats: object|undefined, late?: boolean}} props late: also show it after they have stopped */
export function Unroutable({ stats, late }) {
  const now = (rateOf(stats, 'drop_unroutable') ?? 0) + (rateOf(stats, 'return_unroutable') ?? 0);
  const lost = stats?.drop_unroutable || 0;
  const returned = stats?.return_unroutable || 0;
  if (lost + returned === 0 || (now === 0 && !late)) return null;
  return html`
    <${Note} tone=${now > 0 ? 'warn' : 'info'} title=${now > 0 ? `Unroutable messages: ${rate(now)}` : 'Some messages were unroutable'}>
      ${count(lost)} were dropped since the node started, and ${count(returned)} were returned to their publishers. Look for an exchange without the
      right bindings, or for a deleted queue.
    <//>`;
}
