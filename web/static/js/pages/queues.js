/** The queue list, with the buttons to add a queue and to act on many. */
import { html, useState } from '../core/dom.js';
import { at } from '../core/api.js';
import { may } from '../core/session.js';
import { queueHref } from '../core/router.js';
import { bytes, count, plural, rate, rateOf, time } from '../core/format.js';
import { age } from '../domain/ages.js';
import { bulkActions } from '../domain/bulk.js';
import { Page, Empty, Badge } from '../ui/parts.js';
import { Tick } from '../ui/forms.js';
import { Icon } from '../ui/icons.js';
import { ServerList } from '../ui/list.js';
import { Features, PolicyBadges } from '../ui/features.js';
import { ask } from '../ui/dialog.js';
import { useScope } from '../ui/shell.js';
import { QueueState } from '../ui/queue-state.js';
import { InDelayedExchanges } from '../ui/usage.js';
import { AddQueue } from './add-queue.js';
import { BulkDialog } from './queues-bulk.js';
import { QueueFilters, filterNames } from './queues-filters.js';

// quiet dims a zero so that other numbers stand out.
const quiet = (n, format) => (n ? format(n) : html`<span class="zero">${format(n)}</span>`);

// amount shows one of a queue's numbers, or the last known one in parentheses.
function amount(q, id, format) {
  const last = q.last_known;
  if (last?.[id] === undefined) return quiet(q[id], format);
  return html`<span class="muted" title=${`Last known, at ${time(last.timestamp)}`}>(${format(last[id])})</span>`;
}

const number = (group, format) => (id, label, on) => ({ id, label, group, on, num: true, sort: id, cell: (q) => amount(q, id, format) });
const messages = number('Messages', count);
const size = number('Message bytes', bytes);
const speed = (key, label, on) => ({
  id: `rate_${key}`, label, on, num: true, group: 'Message rates', sort: `message_stats.${key}_details.rate`,
  cell: (q) => quiet(rateOf(q.message_stats, key), rate),
});

// Replicas shows the number of replicas besides the leader, as “+1 of 2” if some are down or behind.
function Replicas({ queue: q }) {
  if (!q.copies) return null;
  const others = q.copies.filter((c) => !c.leader);
  const behind = others.filter((c) => !c.running || !c.in_sync).map((c) => c.node);
  const words = behind.length ? `Not in sync: ${behind.join(', ')}` : `Replicas on ${others.map((c) => c.node).join(', ')}`;
  return html`<${Badge} tone=${behind.length ? 'warn' : 'ok'} title=${words}>+${behind.length > 0 && `${others.length - behind.length} of `}${others.length}<//>`;
}

const keyOf = (q) => JSON.stringify([q.vhost, q.name]);

// useSelection holds the selected queues by name, so that no filter, page or update changes which they are.
function useSelection() {
  const [chosen, setChosen] = useState(new Map());
  const set = (queues, on) => setChosen((old) => {
    const next = new Map(old);
    for (const q of queues) {
      if (on) next.set(keyOf(q), { vhost: q.vhost, name: q.name });
      else next.delete(keyOf(q));
    }
    return next;
  });
  return { queues: [...chosen.values()], has: (q) => chosen.has(keyOf(q)), set };
}

function Selected({ selection: { queues, set }, several }) {
  const begin = async (action) => {
    const finished = await ask(BulkDialog, { action, queues, several, settled: (q) => set([q], false) });
    if (finished) document.getElementById('page-title')?.focus({ preventScroll: true }); // these buttons may be gone
  };
  return queues.length > 0 && html`
    <div class="card selected row" role="group" aria-label="Selected queues">
      <span class="strong" role="status">${plural(queues.length, 'queue')} selected</span>
      <button type="button" class="btn quiet small" onClick=${() => set(queues, false)}>Select none</button>
      <span class="row tight">${bulkActions.map((a) => html`
        <button type="button" class=${a.danger ? 'btn small danger' : 'btn small'} onClick=${() => begin(a)}>${a.verb}</button>`)}</span>
    </div>`;
}

// Name includes the queue's state on a phone, which has no room for the State column.
const Name = ({ queue: q, selection }) => html`
  <div class="selectable">
    ${may.operate() && html`
      <input type="checkbox" aria-label=${`Select ${q.name}`} checked=${selection.has(q)} onChange=${(e) => selection.set([q], e.target.checked)} />`}
    <div>
      <a class="strong clip name wrapped" title=${q.name} href=${queueHref(q.vhost, q.name)}>${q.name}</a>
      <span class="sub only-s"><${QueueState} queue=${q} /></span>
    </div>
  </div>`;

const percent = (share) => (typeof share === 'number' ? `${Math.round(share * 100)} %` : '–');

const columns = (several, clustered, selection) => [
  { id: 'name', label: 'Name', fixed: true, sort: 'name', cell: (q) => html`<${Name} queue=${q} selection=${selection} />` },
  { id: 'vhost', label: 'Virtual host', on: several && 'wide', sort: 'vhost', cell: (q) => html`<span class="clip narrow" title=${q.vhost}>${q.vhost}</span>` },
  { id: 'type', label: 'Type', on: 'wide', sort: 'type', cell: (q) => html`${q.type} <${Replicas} queue=${q} />` },
  { id: 'features', label: 'Features', on: clustered || several ? 'huge' : 'widest', cell: (q) => html`<${Features} object=${q} />` },
  { id: 'plain', label: 'Features without policy', cell: (q) => html`<${Features} object=${q} policy=${false} />` },
  { id: 'policy', label: 'Policy', sort: 'policy', cell: (q) => html`<span class="badges"><${PolicyBadges} object=${q} /></span>` },
  { id: 'state', label: 'State', on: 'wide', sort: 'state', cell: (q) => html`<${QueueState} queue=${q} />` },
  { id: 'node', label: 'Node', on: clustered && 'widest', sort: 'node', cell: (q) => html`<span class="clip narrow" title=${q.node}>${q.node || q.leader}</span>` },
  { id: 'consumers', label: 'Consumers', on: 'wide', num: true, sort: 'consumers', cell: (q) => quiet(q.consumers, count) },
  { id: 'capacity', label: 'Consumer capacity', num: true, sort: 'consumer_capacity', cell: (q) => percent(q.consumer_capacity) },
  messages('messages_ready', 'Ready', true), messages('messages_unacknowledged', 'Unacked', true), messages('messages_ram', 'In memory'),
  messages('messages_delayed', 'Delayed'), messages('messages_prepared', 'Prepared'),
  messages('messages_persistent', 'Persistent'), messages('messages', 'Total', clustered || several ? 'spare' : true),
  number('Messages', (s) => (s ? age(s) : '–'))('oldest_message_age_seconds', 'Oldest', clustered && several ? 'huge' : 'wide'),
  size('message_bytes_ready', 'Ready'), size('message_bytes_unacknowledged', 'Unacked'), size('message_bytes_ram', 'In memory'),
  size('message_bytes_persistent', 'Persistent'), size('message_bytes', 'Total'),
  speed('publish', 'Incoming', 'wide'), speed('deliver_get', 'Deliver / get', 'wide'), speed('redeliver', 'Redelivered', false), speed('ack', 'Ack', 'wide'),
];

/** The page. A link can choose another virtual host than the top bar has, or all of them. @param {{query: Record<string,string>}} props */
export function Queues({ query }) {
  const { vhost: chosen, several, clustered } = useScope();
  const vhost = query.vhost || (query.everywhere ? '' : chosen);
  const filters = Object.fromEntries(filterNames.map((name) => [name, query[name]]));
  const add = () => ask(AddQueue, { vhost });
  const selection = useSelection();
  const selectPage = (rows) => may.operate() && rows.length > 0 && html`
    <${Tick} label="Select this page" value=${rows.every(selection.has)} set=${(on) => selection.set(rows, on)} />`;
  const none = html`
    <${Empty} icon="queues" title="No queues yet">
      Messages wait in queues until a consumer takes them. Clients usually declare the queues that they need;${' '}
      ${may.operate()
    ? html`you can also <button type="button" class="btn small" onClick=${add}>add one here</button>.`
    : 'your user cannot add them here.'}
    <//>`;
  return html`
    <${Page} title="Queues" lead="Where messages wait for consumers."
      actions=${may.operate() && html`<button type="button" class="btn primary" onClick=${add}><${Icon} name="plus" />Add a queue</button>`}>
      <${ServerList} id="queues" noun="queues" path=${vhost ? at('queues', vhost) : '/queues'} columns=${columns(several, clustered, selection)}
        keyOf=${keyOf} empty=${none} tools=${selectPage} params=${{ last_known: true }} filters=${filters}
        below=${html`<${QueueFilters} query=${query} vhost=${vhost} chosen=${several ? chosen : vhost} />`} />
      <${InDelayedExchanges} />
      <${Selected} selection=${selection} several=${several} />
    <//>`;
}
