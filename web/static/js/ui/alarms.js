/** Node-wide warnings: alarms, nodes that are down and unroutable messages. */
import { html } from '../core/dom.js';
import { useRoute } from '../core/router.js';
import { bytes, plural, rate, rateOf } from '../core/format.js';
import { Note } from './parts.js';
import { useFindings } from './findings.js';
import { UsageLink } from './usage.js';
import { diskCause } from '../domain/usage.js';

const words = {
  memory: (a) => ['Memory alarm', `${bytes(a.now)} of ${bytes(a.limit)} are used. Consume messages, or give the node more memory.`],
  'disk space': (a, use) => ['Disk alarm', `${bytes(a.now)} are free, below the limit of ${bytes(a.limit)}. ${diskCause(use, a.node, a.limit - a.now)}`],
};

/** The active alarms, which block all publishers, and the nodes that are down. They are shown on every page. */
export function Alarms() {
  const { alarms, nodes } = useFindings();
  const link = useRoute().key !== 'cluster' && html`<a class="btn small" href="#/cluster">See the cluster</a>`;
  const down = nodes.filter((p) => p.everywhere);
  return alarms.length + down.length > 0 && html`
    <div class="alarms">
      ${down.map((p) => html`<${Note} key=${p.id} tone=${p.tone} title=${p.title} action=${link}>${p.next}<//>`)}
      ${alarms.map((a) => html`<${Alarm} key=${`${a.node} ${a.resource}`} alarm=${a} />`)}
    </div>`;
}

function Alarm({ alarm: a }) {
  const [title, next] = words[a.resource](a, useFindings().usage.poll.data);
  const link = useRoute().key !== 'usage' && a.resource === 'disk space' && html`<${UsageLink} />`;
  return html`<${Note} tone="bad" title=${`${title} on ${a.node}`} action=${link}>Publishers are blocked: ${next}<//>`;
}

/** The problems of nodes that are not shown on every page. @param {{tone?: string}} props tone: only those */
export const NodeNotes = ({ tone }) => useFindings().nodes.filter((p) => !p.everywhere && (!tone || p.tone === tone))
  .map((p) => html`<${Note} key=${p.id} tone=${p.tone} title=${p.title}>${p.next}<//>`);

/** A warning about unroutable messages. @param {{stats: object|undefined, late?: boolean}} props late: also show it after they have stopped */
export function Unroutable({ stats, late }) {
  const now = (rateOf(stats, 'drop_unroutable') ?? 0) + (rateOf(stats, 'return_unroutable') ?? 0);
  const lost = stats?.drop_unroutable || 0;
  const returned = stats?.return_unroutable || 0;
  if (lost + returned === 0 || (now === 0 && !late)) return null;
  return html`
    <${Note} tone=${now > 0 ? 'warn' : 'info'} title=${now > 0 ? `Unroutable messages: ${rate(now)}` : 'Some messages were unroutable'}>
      Since the node started, ${plural(lost, 'was', 'were')} dropped and ${plural(returned, 'was', 'were')} returned to the publisher.${' '}
      ${!late && html`<a href="#/health">See their keys and senders.</a>`}
    <//>`;
}
