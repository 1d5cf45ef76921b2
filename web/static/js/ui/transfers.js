/** The list of transfers (move, copy, redrive, delete), with progress and controls. */
import { html, useState, useEffect, useRef } from '../core/dom.js';
import { at, post } from '../core/api.js';
import { del } from '../core/deletion.js';
import { session, may } from '../core/session.js';
import { usePoll, refresh } from '../core/poll.js';
import { href } from '../core/router.js';
import { count, duration, plural, rate } from '../core/format.js';
import { describe } from '../domain/search.js';
import { Card, Badge } from './parts.js';
import { Icon } from './icons.js';
import { attempt } from './dialog.js';

const paces = { busy: 1000, quiet: 10000 };
const tones = { running: 'accent', paused: 'warn', done: 'ok', failed: 'bad', stopped: '', 'partly failed': 'warn' };
const verbs = { move: 'Move', copy: 'Copy', redrive: 'Redrive', delete: 'Delete' };
const participles = { copy: 'copied', delete: 'deleted' };
const live = (t) => t.state === 'running' || t.state === 'paused';

// outcome names the state of a transfer. The broker's “done” only says that the transfer has looked at every message.
function outcome(t) {
  if (t.state !== 'done' || t.failed === 0) return t.state;
  return t.moved > 0 ? 'partly failed' : 'failed';
}

/**
 * The transfers of one queue, or all. Renders nothing if there are none.
 * @param {{vhost?: string, queue?: string, ended?: () => void}} props ended is called when a transfer has stopped or paused
 */
export function Transfers({ vhost, queue, ended }) {
  const [busy, setBusy] = useState(false);
  const poll = usePoll('/transfers', { pace: busy ? paces.busy : paces.quiet });
  const mine = (Array.isArray(poll.data) ? poll.data : []).filter((t) => !queue || (t.vhost === vhost && t.queue === queue)).reverse();
  const now = mine.some((t) => t.state === 'running');
  useEffect(() => setBusy(now), [now]);
  // A short transfer is over before any poll sees it running.
  const over = poll.data && mine.filter((t) => t.state !== 'running').map((t) => `${t.id} ${t.moved}`);
  const known = useRef(undefined);
  useEffect(() => {
    if (known.current && over?.some((t) => !known.current.includes(t))) ended?.();
    known.current = over;
  }, [String(over)]);
  if (mine.length === 0) return null;
  return html`
    <${Card} title="Transfers" flush>
      <ul class="transfers">${mine.slice(0, 20).map((t) => html`<${Transfer} key=${t.id} transfer=${t} linked=${!queue} />`)}</ul>
    <//>`;
}

// where describes a transfer's destination.
function where(t, linked) {
  if (t.action === 'delete') return linked ? '' : 'from this queue';
  if (t.action === 'redrive') return t.redrive_to === 'queue' ? 'to their source queues' : 'to their original exchanges';
  const d = t.destination || {};
  if (d.queue !== undefined) return `to the queue ${d.queue}`;
  return `to the exchange ${d.exchange}${d.routing_key !== undefined ? ` with the key ${d.routing_key}` : ''}`;
}

// left estimates the remaining time in ms from the progress so far.
const left = (t) => (t.examined > 0 && t.state === 'running' ? Math.max(0, t.total - t.examined) * ((Date.now() - t.started) / t.examined) : undefined);

function Transfer({ transfer: t, linked }) {
  const words = describe(t.filter || {});
  return html`
    <li>
      <div class="row">
        <p class="grow">
          <span class="strong">${verbs[t.action] || t.action}</span>${' '}
          ${linked && html`<a href=${href(['messages', t.vhost, t.queue])}>${t.queue}</a>`} ${where(t, linked)}
          ${words && html` <span class="muted">· messages ${words}</span>`}</p>
        <${Badge} tone=${tones[outcome(t)]}>${outcome(t)}<//>
        ${(may.administer() || session()?.name === t.user) && html`<${Controls} transfer=${t} />`}
      </div>
      <${Bar} transfer=${t} />
      <p class="muted small" role="status">
        ${progress(t).join(' · ')}${t.failed > 0 && html` · <span class="bad">${count(t.failed)} failed</span>`} · by ${t.user}</p>
      ${t.error && html`<p class="small bad">${t.error}</p>`}
    </li>`;
}

// progress returns the phrases that describe a transfer's progress.
function progress(t) {
  const rest = left(t);
  return [
    `${plural(t.moved, 'message')} ${participles[t.action] ?? 'moved'}`,
    `${count(t.examined)} of ${count(t.total)} scanned`,
    t.state === 'running' && rate(t.rate),
    rest > 0 && `about ${duration(Math.ceil(rest / 1000) * 1000)} left`,
    t.ended && `took ${duration(t.ended - t.started)}`,
  ].filter(Boolean);
}

function Bar({ transfer: t }) {
  const share = t.state === 'done' ? 1 : t.total > 0 ? Math.min(1, t.examined / t.total) : 0;
  return html`
    <div class=${`progress ${tones[outcome(t)]} ${t.state}`} role="progressbar" aria-label=${`${verbs[t.action]} of messages`}
      aria-valuemin="0" aria-valuemax="100" aria-valuenow=${Math.round(share * 100)}
      aria-valuetext=${`${count(t.examined)} of ${plural(t.total, 'message')} scanned`}>
      <i style=${{ width: `${(share * 100).toFixed(1)}%` }}></i>
    </div>`;
}

// Controls renders a transfer's control buttons.
function Controls({ transfer: t }) {
  const path = at('transfers', t.id);
  const order = (word) => attempt(() => post(`${path}/${word}`)).then(refresh);
  const forget = () => attempt(() => del(path)).then(refresh);
  return html`
    <span class="row tight">
      ${t.state === 'running' && html`<button type="button" class="btn small" onClick=${() => order('pause')}><${Icon} name="pause" />Pause</button>`}
      ${t.state === 'paused' && html`<button type="button" class="btn small" onClick=${() => order('resume')}><${Icon} name="play" />Resume</button>`}
      ${live(t)
    ? html`<button type="button" class="btn small" onClick=${() => order('stop')}><${Icon} name="stop" />Stop</button>`
    : html`
      <button type="button" class="btn quiet small icon" aria-label="Remove from the list" title="Remove from the list" onClick=${forget}>
        <${Icon} name="close" /></button>`}
    </span>`;
}
