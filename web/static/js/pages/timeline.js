/** What has happened on all nodes. The URL has the same parameters as GET /api/timeline. */
import { html, useEffect, useState } from '../core/dom.js';
import { query } from '../core/api.js';
import { usePoll } from '../core/poll.js';
import { exchangeHref, go, href, queueHref, useRoute } from '../core/router.js';
import { clock, count, plural, time } from '../core/format.js';
import { contentsOf, withoutAcked } from '../domain/bin.js';
import { badgeOf, byDay } from '../domain/timeline.js';
import { Page, Badge, Empty, Fold, Loaded, Note } from '../ui/parts.js';
import { Field, Form, Select, Tick, useForm } from '../ui/forms.js';
import { useVhosts } from '../ui/choices.js';
import { withoutPage } from '../ui/finding-notes.js';
import { useBin } from '../ui/bin.js';
import { undoRemoval } from '../ui/bin-actions.js';
import { useScope } from '../ui/shell.js';

/**
 * @typedef {import('../domain/timeline.js').TimelineEvent} TimelineEvent
 * @typedef {Map<string, import('../domain/bin.js').Removal>} Removals those in the bin, by ID
 * @typedef {Record<string,string>} Search the parameters in the URL; from and to are ms since 1970
 */

const blank = { from: '', to: '', vhost: '', queue: '', exchange: '', node: '', kind: '', routine: '' };
const pageSize = 1000;
/** How many of the objects of folded events are named. */
const namedObjects = 5;
/** How much of a chart to show before and after an event, in ms. */
const around = 15 * 60 * 1000;

/** @type {[kinds: string, label: string][]} */
const kinds = [
  ['', 'all kinds'], ['alarm,finding', 'alarms and findings'], ['node,failover', 'crashes, restarts and failovers'],
  ['queue.purge,queue.delete,message.delete,transfer,bin', 'purges, deletions and moves'],
  ['policy,operator-policy', 'policies'], ['user,permission,topic-permission,vhost', 'users and virtual hosts'],
  ['refused', 'refusals'],
];

/**
 * The value of a datetime-local field.
 * @param {string} moment ms since 1970, or RFC 3339
 */
function localOf(moment) {
  const at = new Date(Number(moment) || moment);
  if (Number.isNaN(at.getTime())) return '';
  return new Date(at.getTime() - at.getTimezoneOffset() * 60000).toISOString().slice(0, 19);
}

/** @param {string} list comma-separated kinds, each with a leading - if it is excluded */
const kindsInWords = (list) => list.split(',').map((kind) => kind.replace(/^-/, 'without ')).join(', ');

/** @param {Search} search */
const show = (search) => go(href(['timeline'], search));

/** @param {{search: Search}} props */
function Filters({ search }) {
  const shown = { ...search, from: localOf(search.from), to: localOf(search.to) };
  const [values, field, set] = useForm(shown);
  const vhosts = useVhosts();
  useEffect(() => set(shown), [JSON.stringify(search)]);
  const find = async () => show({ ...values, from: Date.parse(values.from) || '', to: Date.parse(values.to) || '' });
  const isListed = kinds.some(([kind]) => kind === search.kind);
  const options = isListed ? kinds : [...kinds, [search.kind, kindsInWords(search.kind)]];
  return html`
    <${Fold} id="timeline.filters" title="Filters" open=${false}>
      <${Form} label="Find events" button="Find events" send=${find}>
        <${Field} label="From" type="datetime-local" step="1" value=${values.from} set=${field('from')} />
        <${Field} label="Until" type="datetime-local" step="1" value=${values.to} set=${field('to')} />
        <${Select} label="Kind" value=${values.kind} set=${field('kind')} options=${options} />
        <${Field} label="In virtual host" value=${values.vhost} set=${field('vhost')} list=${vhosts} />
        <${Field} label="Queue" value=${values.queue} set=${field('queue')} />
        <${Field} label="Exchange" value=${values.exchange} set=${field('exchange')} />
        <${Field} label="Node" value=${values.node} set=${field('node')} />
      <//>
    <//>`;
}

/**
 * Says in words what the list is restricted to, or returns ''.
 * @param {Search} search
 */
function scopeOf(search) {
  const kind = kinds.find(([value]) => value === search.kind)?.[1] || kindsInWords(search.kind);
  return [
    search.from && `from ${time(Number(search.from) || search.from)}`,
    search.to && `until ${time(Number(search.to) || search.to)}`,
    search.vhost && `virtual host ${search.vhost}`, search.queue && `queue ${search.queue}`,
    search.exchange && `exchange ${search.exchange}`, search.node && `node ${search.node}`, search.kind && kind,
  ].filter(Boolean).join(', ');
}

/**
 * A link to the page of the event's object, with the charts of that time.
 * @param {TimelineEvent} e
 */
function objectLink(e) {
  if (!e.object || e.kind.endsWith('.delete') || withoutPage.includes(e.kind.replace('finding.', ''))) return null;
  const period = { from: (e.since || e.timestamp) - around, to: Math.min(e.timestamp + around, Date.now()) };
  if (e.object_type === 'queue') return html`<a href=${queueHref(e.vhost, e.object, period)}>Queue ${e.object}</a>`;
  if (e.object_type !== 'exchange') return null;
  return html`<a href=${exchangeHref(e.vhost, e.object, period)}>Exchange ${e.object}</a>`;
}

/** @param {{at: number}} props */
const Time = ({ at }) => html`<time datetime=${new Date(at).toISOString()}>${clock(at)}</time>`;

/** @param {{event: TimelineEvent, removals: Removals}} props */
function UndoButton({ event, removals }) {
  const removal = !event.kind.startsWith('bin.') && removals.get(event.removal);
  return removal && html`
    <button type="button" class="btn small" aria-label=${`Undo: ${contentsOf(withoutAcked(removal))}`}
      onClick=${() => undoRemoval(removal)}>Undo</button>`;
}

/** @param {{events: TimelineEvent[], removals: Removals}} props events are folded into the row of a similar one */
function Similar({ events, removals }) {
  const [open, setOpen] = useState(false);
  const objects = [...new Set(events.map((e) => e.object).filter(Boolean))];
  const rest = objects.length > namedObjects ? ' …' : '';
  const names = objects.length > 0 && `: ${objects.slice(0, namedObjects).join(', ')}${rest}`;
  const messages = events.reduce((sum, e) => sum + (e.messages ?? 0), 0);
  const total = messages > 0 && `, with ${plural(messages, 'message')}`;
  return html`
    <details onToggle=${(e) => setOpen(e.currentTarget.open)}>
      <summary>
        ${count(events.length)} more like this since ${clock(events[events.length - 1].timestamp)}${total}${names}
      </summary>
      <ol>${open && events.map((e) => html`
        <li key=${e.id}>
          <${Time} at=${e.timestamp} /> ${e.text} <span class="more">${e.detail}</span> <${UndoButton} event=${e} removals=${removals} />
        </li>`)}</ol>
    </details>`;
}

/** @param {{series: TimelineEvent[], search: Search, removals: Removals}} props */
function Row({ series, search, removals }) {
  const [e] = series;
  const { label, tone } = badgeOf(e);
  const without = href(['timeline'], { ...search, kind: [search.kind, `-${e.kind}`].filter(Boolean).join(',') });
  return html`
    <li class="event">
      <${Time} at=${e.timestamp} />
      <span><${Badge} tone=${tone}>${label}<//></span>
      <div>
        <p class=${e.severity === 'info' ? '' : 'strong'}>${e.text}</p>
        ${e.detail && html`<p class="more">${e.detail}</p>`}
        <p class="more links">
          <${UndoButton} event=${e} removals=${removals} />
          ${objectLink(e)}
          ${series.length > 1 && html`<a href=${without}>Hide ${e.kind} events</a>`}
          ${e.vhost && e.vhost !== '/' && html`<span>in ${e.vhost}</span>`}
        </p>
        ${series.length > 1 && html`<${Similar} events=${series.slice(1)} removals=${removals} />`}
      </div>
    </li>`;
}

/**
 * @param {object} props
 * @param {{events: TimelineEvent[], missing_nodes: string[], missing_reasons: Record<string,string>,
 *   cursor: string|null}} props.page
 * @param {Search} props.search
 * @param {boolean} props.first the page starts with the newest event
 * @param {boolean} props.routine routine events are listed
 * @param {{loading: boolean, again: () => void}} props.poll while it loads, page is that of the previous search
 */
function Events({ page, search, first, routine, poll }) {
  const scope = scopeOf(search);
  const bin = useBin({}, true);
  /** @type {Removals} */
  const removals = new Map(bin.data?.removals.map((r) => [r.id, r]));
  useEffect(() => { bin.again(); }, [page]); // a new event may have a new removal
  const older = href(['timeline'], { ...search, cursor: page.cursor });
  return html`
    ${page.missing_nodes.length > 0 && html`
      <${Note} tone="warn" title="Events may be missing">
        ${page.missing_nodes.map((node) => `${node}: ${page.missing_reasons[node]}. `)}
        Only a node itself records the changes that were made through it, and whether it crashed or was stopped.
      <//>`}
    ${scope && html`
      <${Note} title="Filtered" action=${html`<a class="btn small" href=${href(['timeline'])}>Reset filters</a>`}>
        ${scope}
      <//>`}
    <section class="card timeline" aria-label="Events">
      <div class="tools">
        <h2>Events</h2>
        <${Tick} label="Show routine events" value=${routine}
          set=${(on) => show({ ...search, routine: String(on) })} />
        <div class="side">
          <span class="count" role="status">${poll.loading ? 'Loading …' : plural(page.events.length, 'event')}</span>
          ${first
    ? html`<button type="button" class="btn small" onClick=${poll.again}>Check for new</button>`
    : html`<a class="btn small" href=${href(['timeline'], search)}>Newest</a>`}
          ${page.cursor && html`<a class="btn small" href=${older}>Older</a>`}
        </div>
      </div>
      ${page.events.length === 0 && html`
        <${Empty} icon="search" title="No event matches">
          ${!routine && 'Routine events, such as declarations and logins, are hidden. '}
          The timeline has a fixed size, so its oldest events may be gone.
        <//>`}
      ${byDay(page.events).map(([day, rows]) => html`
        <h3>${day}</h3>
        <ol>${rows.map((series) => html`<${Row} key=${series[0].id} series=${series} search=${search} removals=${removals} />`)}</ol>`)}
      ${page.cursor && html`<p class="tools"><a class="btn small" href=${older}>Show older events</a></p>`}
    </section>`;
}

/** The page. It does not refresh by itself, because moving rows are hard to read. */
export function TimelinePage() {
  const { query: asked } = useRoute();
  /** @type {Search} */
  const search = Object.fromEntries(Object.keys(blank).map((key) => [key, asked[key] || '']));
  // Whoever asks for one kind, such as refusals, wants to see it even if it is routine.
  const namesOneKind = /^[^-,][^,]*$/.test(search.kind);
  const routine = search.routine ? search.routine === 'true' : namesOneKind;
  const scope = useScope().vhost;
  const asking = { ...search, scope: search.vhost ? '' : scope, routine: String(routine), limit: asked.limit || pageSize, cursor: asked.cursor };
  const poll = usePoll('/timeline' + query(asking), { once: true });
  return html`
    <${Page} title="Timeline" lead="Alarms, findings, changes, failovers and crashes of all nodes, newest first.">
      <${Filters} search=${search} />
      <${Loaded} poll=${poll}>${(page) => html`
        <${Events} page=${page} search=${search} first=${!asked.cursor} routine=${routine} poll=${poll} />`}<//>
    <//>`;
}
