/** A list of messages, with the selected one beside it or, on a narrow screen, below its row. */
import { html, useState, useMedia } from '../core/dom.js';
import { bytes, count, elapsed, exchangeLabel, time } from '../core/format.js';
import { deathHistory, reasonText } from '../domain/dead-letters.js';
import { excerpt } from '../domain/excerpt.js';
import { Message, MessageTags } from './message.js';

/**
 * @param {{messages: Record<string, any>[], queue?: string, idOf: (m: Record<string, any>) => *, numberOf?: (m: Record<string, any>) => number,
 *   note?: (m: Record<string, any>) => string, actions?: (m: Record<string, any>) => *, tick?: (m: Record<string, any>, tabIndex: number) => *,
 *   heading?: (m: Record<string, any>) => string, children?: *}} props
 * heading gives a line above a row's body, note the line below it, and tick its checkbox; children follow the last row
 */
export function MessageList({ messages, queue, idOf, numberOf, heading, note = origin, actions, tick, children }) {
  const wide = useMedia('(min-width: 64rem)'); // a message fits beside the list
  const [chosen, choose] = useState(null);
  const open = messages.find((m) => idOf(m) === chosen) || (wide ? messages[0] : undefined);
  const keys = (e) => {
    const to = { ArrowDown: 1, ArrowUp: -1 }[e.key];
    if (!to) return;
    e.preventDefault();
    const rows = [...e.currentTarget.querySelectorAll('.m-row')];
    rows[rows.indexOf(e.target.closest('li')?.querySelector('.m-row')) + to]?.focus();
  };
  // The focus selects a row. If Tab stopped at every row, it would select the last one on its way to the message's
  // buttons, and Delete would hit that message. So Tab stops at the selected row, and the arrow keys reach the rest.
  const tabIndex = (m) => (wide && m !== open ? -1 : 0);
  const digits = count(numberOf?.(messages.at(-1))).length;
  return html`
    <h2 class="sr">Messages</h2>
    <div class="found-list" style=${{ '--digits': `${digits}ch` }}>
      <ul onKeyDown=${keys}>
        ${messages.map((m) => html`
          <li key=${idOf(m)} class=${tick && 'ticked'}>
            ${tick?.(m, tabIndex(m))}
            <${Row} message=${m} number=${numberOf?.(m)} heading=${heading?.(m)} note=${note(m)} open=${m === open}
              choose=${() => choose(!wide && m === open ? null : idOf(m))}
              onFocus=${wide ? () => choose(idOf(m)) : undefined} tabIndex=${tabIndex(m)} />
            ${!wide && m === open && html`<${Message} message=${m} number=${numberOf?.(m)} here=${queue} actions=${actions?.(m)} />`}
          </li>`)}
        ${children}
      </ul>
      ${wide && open && html`
        <div class="found-one">
          <${Message} key=${idOf(open)} message=${open} number=${numberOf?.(open)} here=${queue} actions=${actions?.(open)} />
        </div>`}
    </div>`;
}

// origin summarises when a message is due, or where it came from.
function origin(m) {
  if (m.due_at) return `due ${time(m.due_at)}`;
  if (m.death_reason) return `${reasonText(m.death_reason)} in ${m.death_queue}`; // the cause by which the broker counts
  const last = deathHistory(m.properties?.headers).at(-1);
  if (last) return `${last.what} in ${last.queue}`;
  return [!m.unreadable && exchangeLabel(m.exchange), m.properties?.message_id, m.properties?.content_type].filter(Boolean).join(' · ');
}

function Row({ message: m, number, heading, note, open, choose, onFocus, tabIndex }) {
  const arrived = m.arrived_at ?? m.timestamp; // the latter in a stream
  return html`
    <button type="button" class="m-row" aria-expanded=${String(open)} onClick=${choose} onFocus=${onFocus}
      tabindex=${tabIndex}>
      ${number !== undefined && html`<span class="m-no">${count(number)}</span>`}
      <span class="m-main">
        ${heading && html`<span class="m-heading">${heading}</span>`}
        <code class="clip">${excerpt(m)}</code>
        <span class="m-sub">${[m.routing_key, note].filter(Boolean).join(' · ')}</span></span>
      <span class="badges"><${MessageTags} message=${m} /></span>
      <span class="m-size">
        ${arrived > 0 && html`<span title=${`Arrived about ${time(arrived)}`}>${elapsed(arrived)} old</span>`}
        <span class="m-sub">${bytes(m.payload_bytes)}</span></span>
    </button>`;
}
