/** The partitions of a super stream, on the page of its exchange. */
import { html } from '../core/dom.js';
import { at } from '../core/api.js';
import { del } from '../core/deletion.js';
import { may } from '../core/session.js';
import { usePoll } from '../core/poll.js';
import { go, href, queueHref } from '../core/router.js';
import { count, plural } from '../core/format.js';
import { Fold, Loaded } from '../ui/parts.js';
import { SmallTable } from '../ui/table.js';
import { expected, withBin } from '../ui/bin.js';
import { confirmLoss } from '../ui/loss.js';
import { trackingPath, behind } from './stream.js';

const lagPace = 5000; // ms; polled, because a page may follow only a few topics live
const groupsShown = 3;

// Lag names the groups that are furthest behind in one partition.
function Lag({ vhost, name }) {
  const groups = [...usePoll(trackingPath(vhost, name), { pace: lagPace }).data?.groups || []].sort((a, b) => (b.lag ?? 0) - (a.lag ?? 0));
  const shown = groups.slice(0, groupsShown).map((g) => `${g.name}: ${count(g.lag)}${g.lag > 0 ? ` (${behind(g.lag_seconds)})` : ''}`);
  return html`<span class="clip">${shown.join(', ')}${groups.length > groupsShown && ` and ${count(groups.length - groupsShown)} more`}</span>`;
}

const columns = (vhost) => [
  { id: 'name', label: 'Partition', cell: (p) => html`<a class="strong clip" href=${queueHref(vhost, p.name)}>${p.name}</a>` },
  { id: 'keys', label: 'Binding keys', cell: (p) => html`<code>${p.binding_keys.join(', ')}</code>` },
  { id: 'leader', label: 'Leader', by: (p) => p.leader, cell: (p) => p.leader },
  { id: 'messages', label: 'Messages', num: true, by: (p) => p.messages, cell: (p) => count(p.messages) },
  { id: 'lag', label: 'Lag by group', cell: (p) => html`<${Lag} vhost=${vhost} name=${p.name} />` },
];

const remove = (path) => confirmLoss(path, (s) => withBin({ vhost: s.vhost }, s.messages > 0 ? expected : 0, {
  title: `Delete the super stream “${s.name}”?`, action: 'Delete super stream', word: s.messages > 1000 ? s.name : undefined,
  lost: ['its exchange', plural(s.partitions.length, 'partition'), plural(s.messages ?? 0, 'message'), 'the offsets of its groups'],
  messages: s.messages ?? 0,
  run: (params) => del(path, { params, parts: [at('exchanges', s.vhost, s.name), at('stream', s.vhost)] }),
  said: `Super stream “${s.name}” deleted`, next: () => go(href(['exchanges'])),
}));

/** @param {{exchange: Record<string, any>}} props */
export function Partitions({ exchange: x }) {
  const path = at('stream', 'super-streams', x.vhost, x.name);
  const poll = usePoll(path);
  return html`
    <${Fold} id="exchange.partitions" title="Partitions" count=${poll.data?.partitions.length} flush side=${poll.data && may.operate() && html`
      <button type="button" class="btn danger small" onClick=${() => remove(path)}>Delete with partitions</button>`}>
      <${Loaded} poll=${poll}>${(s) => html`<${SmallTable} label="Partitions" columns=${columns(x.vhost)} rows=${s.partitions} keyOf=${(p) => p.name} stacks />`}<//>
    <//>`;
}
