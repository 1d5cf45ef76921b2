/** A stream's messages, a page at a time from an offset or a time. */
import { html, useState, useEffect } from '../core/dom.js';
import { at, query } from '../core/api.js';
import { usePoll } from '../core/poll.js';
import { queueHref, patchQuery } from '../core/router.js';
import { count, inputTime, time } from '../core/format.js';
import { Page, Empty, Loaded } from '../ui/parts.js';
import { Field } from '../ui/forms.js';
import { Icon } from '../ui/icons.js';
import { MessageList } from '../ui/message-list.js';

const pageSize = 50;

/** @param {{vhost: string, name: string, query: Record<string,string>}} props the stream, and where to start: offset or time (ms) */
export function StreamMessages({ vhost, name, query: q }) {
  const from = q.time ? { timestamp: q.time } : { offset: q.offset || 'last' };
  const poll = usePoll(at('stream', vhost, name, 'messages') + query({ ...from, limit: pageSize }), { once: true });
  return html`
    <${Page} title=${name} crumbs=${[['Messages', '#/messages'], [vhost, '#/messages']]} lead="Reading a stream changes nothing for its consumers."
      actions=${html`<a class="btn" href=${queueHref(vhost, name)}><${Icon} name="queues" />Stream details</a>`}>
      <section class="card" aria-label="Messages">
        <${Seek} q=${q} />
        <${Loaded} poll=${poll}>${(found) => html`<${Found} found=${found} name=${name} again=${poll.again} />`}<//>
      </section>
    <//>`;
}

const toOffset = (offset) => patchQuery({ offset: String(offset), time: '' });

function Seek({ q }) {
  const fromURL = () => ({ offset: /^\d+$/.test(q.offset) ? q.offset : '', time: inputTime(q.time) });
  const [f, set] = useState(fromURL);
  useEffect(() => set(fromURL()), [q.offset, q.time]);
  const submit = (e) => {
    e.preventDefault();
    patchQuery({ offset: f.offset, time: f.time && String(new Date(f.time).getTime()) });
  };
  return html`
    <form class="search start-at" aria-label="Go to a message" onSubmit=${submit}>
      <${Field} label="From offset" type="number" min="0" value=${f.offset} set=${(offset) => set({ offset, time: '' })} />
      <${Field} label="From time" type="datetime-local" step="1" value=${f.time} set=${(value) => set({ offset: '', time: value })} />
      <button class="btn">Go</button>
    </form>`;
}

function Found({ found: s, name, again }) {
  const first = s.messages[0]?.offset ?? s.next_offset;
  const step = (label, to, possible) => html`
    <button type="button" class="btn quiet small" disabled=${!possible} onClick=${() => toOffset(to)}>${label}</button>`;
  return html`
    <div class="found" role="status">
      <span>${s.messages.length > 0 && `Offsets ${count(first)} to ${count(s.messages.at(-1).offset)}`}
        ${s.next_offset > s.first_offset && html` <span class="muted">· the stream has ${count(s.first_offset)} to ${count(s.next_offset - 1)}</span>`}</span>
      <span class="grow"></span>
      ${step('Oldest', 'first', first > s.first_offset)}${step('Earlier', Math.max(first - pageSize, s.first_offset), first > s.first_offset)}
      ${step('Later', s.cursor, s.cursor !== null)}${step('Newest', 'last', s.cursor !== null || s.messages.length === 0)}
      <button type="button" class="btn quiet small" onClick=${again}><${Icon} name="refresh" />Refresh</button>
    </div>
    ${s.messages.length === 0
    ? html`<${Empty} icon="messages" title=${s.next_offset > s.first_offset ? 'No message from there on' : 'The stream is empty'} />`
    : html`<${MessageList} messages=${s.messages} queue=${name} idOf=${(m) => m.offset} numberOf=${(m) => m.offset} note=${(m) => time(m.timestamp)} />`}`;
}
