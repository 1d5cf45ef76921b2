/** A live trace: each step of the messages that match a filter. It runs only while the page is open. */
import { html, useState, useEffect } from '../core/dom.js';
import { at, get, query } from '../core/api.js';
import { patchQuery, queueHref } from '../core/router.js';
import { exchangeLabel, plural } from '../core/format.js';
import { conditions } from '../domain/search.js';
import { Page, Badge, Empty, ErrorNote, Note, NoVhost } from '../ui/parts.js';
import { Field, Select, useForm } from '../ui/forms.js';
import { useNames, useVhosts } from '../ui/choices.js';
import { SmallTable } from '../ui/table.js';
import { Client } from '../ui/unroutable.js';
import { useScope } from '../ui/shell.js';

const kept = 1000; // events
const pageSize = 50;
const idle = { events: [], total: 0, skipped: 0, gaps: {}, live: false, ended: '', error: null };

// advanced returns the state after some events.
function advanced(old, events) {
  const s = { ...old, events: [...old.events], gaps: { ...old.gaps } };
  for (const e of events) {
    if (e.event === 'started') s.live = true;
    else if (e.event === 'ended') s.ended = e.reason;
    else if (e.event === 'skipped') s.skipped += e.count;
    else if (e.event === 'gap') s.gaps[e.node] = e.reason;
    else s.events.push({ ...e, number: ++s.total });
  }
  return { ...s, events: s.events.slice(-kept) };
}

// useTrace runs a trace for each new value of run, and none while that is null.
function useTrace(run) {
  const [state, set] = useState(idle);
  useEffect(() => {
    if (!run) return undefined;
    const abort = new AbortController();
    const end = (error) => abort.signal.aborted || set((s) => ({ ...s, live: false, error, ended: s.ended || 'the connection was lost' }));
    const onLines = (lines) => set((s) => advanced(s, lines.filter((l) => l.startsWith('data: ')).map((l) => JSON.parse(l.slice(6)))));
    set(idle);
    get(run.path, { signal: abort.signal, onLines }).then(() => end(null), (error) => end(error.status ? error : null));
    return () => abort.abort();
  }, [run]);
  return { ...state, live: state.live && !!run };
}

const preciseClock = new Intl.DateTimeFormat(undefined, { hour: 'numeric', minute: '2-digit', second: '2-digit', fractionalSecondDigits: 3 });
const tones = { discarded: 'bad', unroutable: 'bad', requeued: 'warn', purged: 'warn', deleted: 'warn', acknowledged: 'ok' };
const remarks = (e) => [e.reason, e.dead_lettered && 'dead-lettered', e.redelivered && 'again', e.auto_ack && 'auto-ack'].filter(Boolean).join(', ');
const idOf = (e) => e.message_id || e.digest;
const pair = (first, second) => html`<div class="wraps">${first}<div class="muted small">${second}</div></div>`;
const queuesOf = (e, vhost) => (e.queues ?? (e.queue ? [e.queue] : [])).map((name) => html`<a class="wraps" href=${queueHref(vhost, name)}>${name}</a> `);

const columns = (vhost, pick) => [
  { id: 'event', label: 'Event', cell: (e) => pair(html`<${Badge} tone=${tones[e.event]}>${e.event}<//>`, remarks(e)) },
  { id: 'time', label: 'Time', cell: (e) => pair(preciseClock.format(new Date(e.time)), e.node) },
  {
    id: 'message', label: 'Message',
    cell: (e) => pair(html`<button type="button" class="btn quiet small edge" onClick=${() => pick(idOf(e))}>${idOf(e).slice(0, 36)}</button>`,
      e.payload.slice(0, 40)),
  },
  { id: 'route', label: 'Key and exchange', cell: (e) => pair(e.routing_key, exchangeLabel(e.exchange)) },
  { id: 'queue', label: 'Queue', cell: (e) => queuesOf(e, vhost) },
  { id: 'client', label: 'Client', cell: (e) => html`<${Client} of=${e} />` },
];

const runOf = (f) => ({ path: at('trace', f.vhost) + query({ ...conditions(f), queue: f.queue }) });

/** @param {{query: Record<string,string>}} props the filter; a link that names the virtual host starts the trace */
export function Trace({ query: q }) {
  const vhosts = useVhosts();
  const { vhost: scope, hasNone } = useScope();
  const [typed, on] = useForm(q);
  const f = { ...typed, vhost: typed.vhost || scope || vhosts[0] || '' };
  const [run, setRun] = useState(q.vhost ? runOf(q) : null);
  const trace = useTrace(run);
  const start = (e) => {
    e.preventDefault();
    patchQuery(f);
    setRun(runOf(f));
  };
  return html`
    <${Page} title="Trace" crumbs=${[['Messages', '#/messages']]} lead="Follow messages from publish to acknowledgement or discard, on all nodes.">
      <${End} trace=${trace} />
      ${hasNone && html`<${NoVhost} />`}
      ${trace.skipped > 0 && html`<${Note} tone="warn" title=${`${plural(trace.skipped, 'event')} skipped`}>They come too fast. Narrow the filter.<//>`}
      ${Object.entries(trace.gaps).map(([node, why]) => html`<${Note} key=${node} tone="warn" title=${`${node}: ${why}`} />`)}
      <section class="card" aria-label="Trace">
        ${f.vhost && html`<${Filter} f=${f} on=${on} vhosts=${vhosts} start=${start} stop=${trace.live && (() => setRun(null))} />`}
        <${Events} trace=${trace} vhost=${q.vhost} />
      </section>
    <//>`;
}

// End says why a trace has not started, or has ended.
function End({ trace: { error, ended } }) {
  if (error?.status === 404) return html`<${Note} tone="bad" title="There is nothing of that name to trace">Correct the filter below, and start the trace again.<//>`;
  if (error) return html`<${ErrorNote} error=${error} />`;
  return ended && html`<${Note} tone="warn" title=${`The trace has ended: ${ended}`} />`;
}

function Filter({ f, on, vhosts, start, stop }) {
  const exchanges = useNames('exchanges', f.vhost);
  const queues = useNames('queues', f.vhost);
  return html`
    <form class="search even" aria-label="Trace filter" onSubmit=${start}>
      <${Select} label="In virtual host" value=${f.vhost} set=${on('vhost')} options=${vhosts} />
      <${Field} label="Exchange" value=${f.exchange || ''} set=${on('exchange')} list=${exchanges} />
      <${Field} label="Queue" value=${f.queue || ''} set=${on('queue')} list=${queues} />
      <${Field} label="Routing key" value=${f.key || ''} set=${on('key')} placeholder="order.*.eu" />
      <${Field} label="Header" value=${f.header || ''} set=${on('header')} placeholder="name=value" />
      <${Field} label="Message ID" value=${f.id || ''} set=${on('id')} />
      <div class="row">
        <button class="btn primary">${stop ? 'Restart trace' : 'Start trace'}</button>
        ${stop && html`<button type="button" class="btn" onClick=${stop}>Stop</button>`}
      </div>
    </form>`;
}

function Events({ trace, vhost }) {
  const [only, pick] = useState('');
  const [from, setFrom] = useState(0);
  const rows = trace.events.filter((e) => !only || idOf(e) === only).reverse();
  const first = from < rows.length ? from : 0;
  return html`
    <div class="found">
      <span class="grow">${trace.live ? 'Tracing' : 'Not tracing'} · ${plural(trace.total, 'event')}${trace.total > kept && `, the last ${kept} kept`}</span>
      ${only && html`<button type="button" class="btn quiet small" onClick=${() => pick('')}>All messages</button>`}
      ${first > 0 && html`<button type="button" class="btn quiet small" onClick=${() => setFrom(first - pageSize)}>Newer</button>`}
      ${first + pageSize < rows.length && html`<button type="button" class="btn quiet small" onClick=${() => setFrom(first + pageSize)}>Older</button>`}
    </div>
    <${SmallTable} label="Events" columns=${columns(vhost, pick)} rows=${rows.slice(first, first + pageSize)} keyOf=${(e) => e.number} stacks
      empty=${html`<${Empty} icon="search" title="No events yet">A trace shows what happens after its start, to messages that you may read.<//>`} />`;
}
