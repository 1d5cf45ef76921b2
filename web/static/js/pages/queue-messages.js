/** A queue's messages: counts, a searchable list, the selected message, and actions on all matches. */
import { html, useState, useEffect, useRef, useMemo } from '../core/dom.js';
import { at } from '../core/api.js';
import { may } from '../core/session.js';
import { usePoll } from '../core/poll.js';
import { queueHref, messagesHref, patchQuery } from '../core/router.js';
import { count, plural } from '../core/format.js';
import { isUnreported, lastLength } from '../domain/availability.js';
import { clickedKeys, conditions, describe } from '../domain/search.js';
import { Page, Empty, ErrorNote, Loaded, Meter } from '../ui/parts.js';
import { Field, Select } from '../ui/forms.js';
import { Icon } from '../ui/icons.js';
import { MessageList } from '../ui/message-list.js';
import { Transfers } from '../ui/transfers.js';
import { readAgain, useBrowse } from '../ui/browse.js';
import { MessageActions } from './message-actions.js';
import { MessageCounts, useCounts } from './message-counts.js';
import { Selection } from './message-selection.js';

const typing = 350; // ms after the last keystroke before the search starts

const columns = 'name,vhost,type,messages,messages_ready,messages_unacknowledged,messages_delayed,messages_prepared,'
  + 'message_bytes,consumers,unavailable,last_known';

const also = (n, state) => (n > 0 ? `, ${count(n)} ${state}` : '');
const amounts = (q) => (isUnreported(q) ? `The queue is unavailable, so its messages cannot be counted. ${lastLength(q)}.` : counted(q));
const counted = (q) => `${plural(q.messages_ready ?? 0, 'message')} ready, ${count(q.messages_unacknowledged ?? 0)} unacknowledged`
  + `${also(q.messages_delayed, 'delayed')}${also(q.messages_prepared, 'prepared')}. `
  + 'Browsing does not consume messages or mark them as redelivered.';

/** @param {{vhost: string, name: string, query: Record<string,string>}} props the queue, and the search */
export function QueueMessages({ vhost, name, query: q }) {
  const poll = usePoll(`${at('queues', vhost, name)}?last_known=true&columns=${columns}`);
  const filter = useMemo(() => conditions(q), [JSON.stringify(q)]);
  const path = at('queues', vhost, name, 'browse');
  const found = useBrowse(path, { ...filter, order: q.order, state: q.state });
  const queue = poll.data;
  useEffect(() => { // a link from a finding does not know the queue's type
    if (queue?.type === 'stream') location.replace(messagesHref(queue));
  }, [queue?.type]);
  const counts = useCounts(queue, { ...filter, state: q.state }, q.by);
  const checks = useChecks(path, [filter, q.state]);
  const checkAll = (on) => (on ? checks.set(found.messages, true) : checks.clear());
  const tick = (m, tabIndex) => html`
    <label class="m-tick">
      <input type="checkbox" aria-label=${`Check the message at position ${idOf(m)}`} checked=${checks.has(m)}
        tabindex=${tabIndex} onChange=${(e) => checks.set([m], e.target.checked)} /></label>`;
  const again = () => {
    found.again();
    counts.again();
    checks.prune();
  };
  const target = may.operate() && { vhost, queue: name, changed: again };
  const matches = counts.report?.done ? counts.report.matched : undefined;
  return html`
    <${Page} title=${name} crumbs=${[['Messages', '#/messages'], [vhost, '#/messages']]} lead=${queue ? amounts(queue) : ' '}
      actions=${html`<a class="btn" href=${queueHref(vhost, name)}><${Icon} name="queues" />Queue details</a>`}>
      <${Loaded} poll=${poll}>${() => html`
        <${Transfers} vhost=${vhost} queue=${name} ended=${again} />
        <section class="card" aria-label="Messages">
          <${Search} q=${q} />
          ${!found.error && (found.messages.length > 0 || Object.keys(filter).length > 0) && html`
            <${MessageCounts} counts=${counts} q=${q} headers=${headerNames(found.messages)} />`}
          <${Clicked} q=${q} />
          <${Selection} vhost=${vhost} queue=${name} filter=${filter} state=${q.state} matches=${matches}
            shown=${found.messages} checked=${checks.messages} checkAll=${checkAll} target=${target} />
          ${!(found.error && found.total === undefined) && html`
            <${Progress} found=${found} filter=${filter} matches=${matches} again=${again} />`}
          ${found.error && html`<div class="pad"><${ErrorNote} error=${found.error} retry=${again} /></div>`}
          <${Found} found=${found} queue=${name} filter=${filter} target=${target} tick=${tick} />
        </section>`}<//>
    <//>`;
}

const idOf = (m) => String(m.position);

// useChecks holds the checked messages. They stay checked when the list no longer shows them, as after a change of
// the order, because the buttons would otherwise act on other messages than the person has chosen. A new search
// unchecks all.
function useChecks(path, search) {
  const [byID, setByID] = useState(new Map());
  const clear = () => setByID(new Map());
  useEffect(clear, [path, JSON.stringify(search)]);
  const set = (messages, on) => setByID((old) => {
    const next = new Map(old);
    for (const m of messages) {
      if (on) next.set(idOf(m), m);
      else next.delete(idOf(m));
    }
    return next;
  });
  const messages = [...byID.values()];
  const prune = async () => { // unchecks the messages that have left the queue
    const present = new Set((await readAgain(path, messages).catch(() => messages)).map(idOf));
    set(messages.filter((m) => !present.has(idOf(m))), false);
  };
  return { messages, has: (m) => byID.has(idOf(m)), set, clear, prune };
}

const headerNames = (messages) => [...new Set(messages.flatMap((m) => Object.keys(m.properties?.headers ?? {})))];

// Clicked shows the conditions that came from clicks on counts, each as a button that removes it.
function Clicked({ q }) {
  const keys = clickedKeys(q);
  const words = (key) => describe(conditions({ [key]: q[key] }));
  return keys.length > 0 && html`
    <div class="found selection" role="group" aria-label="Conditions from the counts">
      <span>Only messages</span>
      ${keys.map((key) => html`
        <button key=${key} type="button" class="btn small" aria-label=${`Remove the condition: ${words(key)}`}
          onClick=${() => patchQuery({ [key]: '' })}>
          <span class="clip">${words(key)}</span><${Icon} name="close" /></button>`)}
    </div>`;
}

const states = [['', 'All'], ['ready', 'Ready'], ['unacknowledged', 'Unacknowledged'], ['delayed', 'Delayed'], ['prepared', 'Prepared']];
const rarer = ['exchange', 'redelivered', 'older', 'younger', 'selector'];
const searchable = ['body', 'id', 'key', 'header', ...rarer];
const byTimestamp = 'By the timestamp property, or else the time of dead-lettering; not by the arrival that the rows show';
const selectorHint = 'A JMS selector on headers, with AND, OR, NOT, IN and LIKE. '
  + 'Put a name with dashes in double quotes, and a text in single quotes.';
const orders = [['', 'Oldest first'], ['newest', 'Newest first']];
const before = [['', 'Either'], ['true', 'Yes'], ['false', 'No']];

// Search writes its fields to the URL after a pause, so that a search can be shared as a link.
function Search({ q }) {
  const [f, set] = useState(q);
  const [more, setMore] = useState(rarer.some((k) => q[k]));
  const timer = useRef(0);
  const sent = useRef(JSON.stringify(q));
  useEffect(() => {
    if (JSON.stringify(q) !== sent.current) set(q); // the user followed a link
    sent.current = JSON.stringify(q);
  }, [JSON.stringify(q)]);
  useEffect(() => () => clearTimeout(timer.current), []);
  const on = (key, wait = typing) => (value) => {
    set((old) => ({ ...old, [key]: value }));
    clearTimeout(timer.current);
    timer.current = setTimeout(() => patchQuery({ ...f, [key]: value }), wait);
  };
  const now = (wanted) => {
    clearTimeout(timer.current);
    set(wanted);
    patchQuery(wanted);
  };
  const typeKey = (value) => { // a typed key replaces one from the counts
    if (q.exact_key) now({ ...f, key: value, exact_key: '' });
    else on('key')(value);
  };
  const submit = (e) => {
    e.preventDefault();
    now(f);
  };
  const clear = () => now({ ...f, ...Object.fromEntries([...searchable, ...clickedKeys(f)].map((k) => [k, ''])) });
  return html`
    <form class="search even" role="search" aria-label="Search messages" onSubmit=${submit}>
      <${Field} label="Body contains" value=${f.body || ''} set=${on('body')} placeholder="ord_88123" />
      <${Field} label="Message ID" value=${f.id || ''} set=${on('id')} />
      <${Field} label="Routing key" value=${f.key || ''} set=${typeKey} placeholder="order.*.eu" />
      <${Field} label="Header" value=${f.header || ''} set=${on('header')} placeholder="name=value" />
      <${Select} label="State" value=${f.state || ''} set=${on('state', 0)} options=${states} />
      <${Select} label="Order" value=${f.order || ''} set=${on('order', 0)} options=${orders} />
      ${more && html`
        <${Field} label="Exchange" value=${f.exchange || ''} set=${on('exchange')} placeholder="amq.default" />
        <${Select} label="Redelivered" value=${f.redelivered || ''} set=${on('redelivered', 0)} options=${before} />
        <${Field} label="Older than (min)" type="number" min="0" value=${f.older || ''} set=${on('older')} title=${byTimestamp} />
        <${Field} label="Younger than (min)" type="number" min="0" value=${f.younger || ''} set=${on('younger')} title=${byTimestamp} />
        <${Field} label="Selector" value=${f.selector || ''} set=${on('selector')} hint=${selectorHint} wide
          placeholder="tenant IN ('a', 'b') AND attempt > 3" />`}
      <div class="row">
        <button type="button" class="btn quiet small" aria-expanded=${String(more)} onClick=${() => setMore(!more)}>
          ${more ? 'Fewer conditions' : 'More conditions'}</button>
        ${Object.keys(conditions(f)).length > 0 && html`<button type="button" class="btn quiet small" onClick=${clear}>Clear</button>`}
        <button class="sr" tabindex="-1">Search</button>
      </div>
    </form>`;
}

function Progress({ found: s, filter, matches, again }) {
  const words = describe(filter);
  const partial = words && matches > s.messages.length && !s.running;
  const searching = words && s.total > 0 && !partial;
  const amount = partial ? `${count(s.messages.length)} shown of ${plural(matches, 'message')}`
    : `${plural(s.messages.length, 'message')} found`;
  return html`
    <div class="found" role="status">
      <span>${words ? `${amount} ${words}` : `${count(s.messages.length)} of ${plural(s.total ?? 0, 'message')} shown`}
        ${searching && html` <span class="muted">· ${count(Math.min(s.examined, s.total))} of ${count(s.total)} scanned</span>`}</span>
      ${s.running && searching && html`<${Meter} value=${s.examined} max=${s.total} label="Messages scanned" tone="ok" />`}
      <span class="grow"></span>
      ${s.running && s.examined > 0
    ? html`<button type="button" class="btn quiet small" onClick=${s.stop}><${Icon} name="stop" />Stop</button>`
    : html`<button type="button" class="btn quiet small" onClick=${again} disabled=${s.running}><${Icon} name="refresh" />Refresh</button>`}
    </div>`;
}

// Nothing explains why the list is empty.
function Nothing({ found: s, filter }) {
  if (s.running || s.error) return html`<div class="found-none" aria-hidden="true"></div>`;
  if (s.cursor) {
    return html`
      <${Empty} icon="search" title="Nothing found so far">${count(s.examined)} of ${count(s.total)} messages were scanned.${' '}
        <button type="button" class="btn small" onClick=${s.more}>Continue search</button><//>`;
  }
  return Object.keys(filter).length > 0
    ? html`<${Empty} icon="search" title="No message matches">Try fewer conditions. Text matching is literal and case-sensitive.<//>`
    : html`<${Empty} icon="messages" title="The queue is empty">Messages appear here until they are consumed.<//>`;
}

// Found does not number the rows, because such a number could be taken for a position.
function Found({ found: s, queue, filter, target, tick }) {
  if (s.messages.length === 0) return html`<${Nothing} found=${s} filter=${filter} />`;
  return html`
    <${MessageList} messages=${s.messages} queue=${queue} idOf=${idOf} tick=${tick}
      actions=${(m) => target && html`<${MessageActions} target=${target} message=${m} />`}>
      ${s.cursor && html`
        <li class="row end pad">
          <button type="button" class="btn small" disabled=${s.running} onClick=${s.more}>${s.running ? 'Loading …' : 'More'}</button>
        </li>`}
    <//>`;
}
