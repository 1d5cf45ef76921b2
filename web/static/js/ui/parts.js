/** Small components that all pages use. */
import { html, cx, useState, useEffect, useId } from '../core/dom.js';
import { usePref } from '../core/prefs.js';
import { count } from '../core/format.js';
import { meaning } from '../domain/glossary.js';
import { withManualLinks } from './manual-links.js';
import { Icon } from './icons.js';

/**
 * A page with its heading, breadcrumbs and actions.
 * @param {{title: string, crumbs?: [string,string][], lead?: *, tags?: *, actions?: *, children: *}} props crumbs are [label, address]
 */
export function Page({ title, crumbs, lead, tags, actions, children }) {
  useEffect(() => { document.title = `${title} · amqpd`; }, [title]);
  return html`
    <div class="page">
      <div class="page-head">
        <div>
          ${crumbs && html`<nav class="crumbs" aria-label="Breadcrumb">${crumbs.map(([label, to]) => html`<span><a href=${to}>${label}</a></span>`)}</nav>`}
          <h1 tabindex="-1" id="page-title">${title}</h1>
          ${lead && html`<p class="prose">${lead}</p>`}
          ${tags && html`<div class="tags badges">${tags}</div>`}
        </div>
        ${actions && html`<div class="actions">${actions}</div>`}
      </div>
      ${children}
    </div>`;
}

/** A box with a heading. @param {{title?: *, lead?: *, actions?: *, flush?: boolean, class?: string, children: *}} props */
export const Card = ({ title, lead, actions, flush, class: className, children }) => html`
  <section class=${cx('card', className)} aria-label=${typeof title === 'string' ? title : undefined}>
    ${title && html`<header><h2 class="grow">${title}</h2>${actions}${lead && html`<p>${lead}</p>`}</header>`}
    <div class=${cx('body', flush && 'flush')}>${children}</div>
  </section>`;

/**
 * A collapsible card. The browser remembers which ones are open.
 * @param {{id: string, title: string, count?: number, open?: boolean, side?: *, flush?: boolean, children: *}} props
 */
export function Fold({ id, title, count: n, open = true, side, flush, children }) {
  const [isOpen, set] = usePref(`fold.${id}`, open);
  const body = useId();
  return html`
    <section class="card fold" aria-label=${title}>
      <header>
        <h2 class="grow row"><button class="fold" type="button" aria-expanded=${String(isOpen)} aria-controls=${body} onClick=${() => set(!isOpen)}>
          <${Icon} name="chevron" />${title}${n !== undefined && html` <span class="count">${count(n)}</span>`}
        </button></h2>
        ${side && isOpen && html`<div class="side">${side}</div>`}
      </header>
      <div id=${body} hidden=${!isOpen} class=${cx(isOpen && 'body', flush && 'flush')}>${isOpen && children}</div>
    </section>`;
}

/** @param {{tone?: 'ok'|'warn'|'bad'|'info'|'accent', title?: string, href?: string, children: *}} props */
export const Badge = ({ tone, title, href: to, children }) => (to
  ? html`<a class=${cx('badge', tone)} href=${to} title=${title}>${children}</a>`
  : html`<span class=${cx('badge', tone)} title=${title}>${children}</span>`);

const stateTones = {
  running: 'ok', live: 'ok', up: 'ok', idle: '', single_active: 'ok', enabled: 'ok',
  paused: 'warn', restarted: 'warn',
  draining: 'warn', flow: 'warn', blocking: 'warn', terminated: 'warn', syncing: 'warn', starting: 'warn', tuning: 'warn', opening: 'warn', waiting: '', closing: 'warn',
  blocked: 'bad', failing: 'bad', error: 'bad', down: 'bad', crashed: 'bad', stopped: 'bad', minority: 'bad',
  leaderless: 'bad', nodedown: 'bad', suspected_down: 'bad', closed: 'bad',
};

/**
 * A state, shown as a colour and a word.
 * @param {{object?: {state?: string, idle_since?: string, messages?: number, connected_at?: number}, state?: string}} props
 */
export function State({ object, state }) {
  const word = state || (object.idle_since && object.state === 'running' ? 'idle' : object.state) || (object.messages === undefined && !object.connected_at ? 'new' : 'running');
  const since = object?.idle_since ? `idle since ${new Date(object.idle_since).toLocaleString()}` : undefined;
  return html`<span class=${cx('state', stateTones[word])} title=${since}><i aria-hidden="true"></i>${word.replaceAll('_', ' ')}</span>`;
}

/** An inline notice. @param {{tone?: 'info'|'warn'|'bad'|'ok', title?: *, children?: *, action?: *}} props */
export const Note = ({ tone = 'info', title, children, action }) => html`
  <div class=${cx('note', tone)} role=${tone === 'bad' ? 'alert' : 'note'}>
    <${Icon} name=${tone === 'bad' ? 'warn' : tone} />
    <div class="grow">${title && html`<p class="strong">${title}</p>`}${children && html`<p>${withManualLinks(children)}</p>`}</div>${action}
  </div>`;

/** An error with advice. @param {{error: import('../core/api.js').Failure, retry?: () => void}} props */
export const ErrorNote = ({ error, retry }) => html`
  <${Note} tone="bad" title=${error.message} action=${retry && html`<button type="button" class="btn small" onClick=${retry}>Try again</button>`}>
    ${error.advice}${error.reason && error.reason !== error.message && html` <span class="muted">The node reported: “${withManualLinks(error.reason)}”</span>`}
  <//>`;

/** A placeholder for an empty list or section. @param {{icon?: string, title: string, children?: *}} props */
export const Empty = ({ icon = 'info', title, children }) => html`
  <div class="empty"><${Icon} name=${icon} /><h2>${title}</h2>${children && html`<p>${children}</p>`}</div>`;

/** @param {{what?: string}} props */
export const Loading = ({ what = 'Loading' }) => html`<p class="loading" role="status">${what} …</p>`;

/**
 * Renders the data once it has loaded, and otherwise an error or a loading indicator.
 * @param {{poll: {data: *, error: import('../core/api.js').Failure|null, loading: boolean, again: () => void}, children: (data: *) => *}} props
 */
export function Loaded({ poll, children }) {
  if (poll.data === undefined || poll.data === null) {
    return poll.error ? html`<${ErrorNote} error=${poll.error} retry=${poll.again} />` : html`<${Loading} />`;
  }
  return html`${poll.error && poll.error.status !== 0 && html`<${ErrorNote} error=${poll.error} retry=${poll.again} />`}${children(poll.data)}`;
}

const absent = [undefined, null, '', false];

/** A list of names and values; rows without a value are left out. @param {{items: [string,*][], rows?: boolean}} props */
export const Facts = ({ items, rows }) => html`
  <dl class=${cx('facts', rows && 'rows')}>${items.filter(([, v]) => !absent.includes(v)).map(([k, v]) => html`
    <div key=${k}><dt>${k}<${Help} about=${k} /></dt><dd>${v}</dd></div>`)}</dl>`;

/**
 * @param {{value: number|string, label: string, tone?: string, more?: string, words?: boolean, href?: string}} props
 * words: the value is a name, which may be long; href: the list of what is counted
 */
export const Tile = ({ value, label, tone, more, words, href: to }) => html`
  <${to ? 'a' : 'div'} class=${cx('tile', tone, words && 'words')} href=${to}>
    ${more && html`<small>${more}</small>`}<b title=${words && value}>${typeof value === 'string' ? value : count(value)}</b><span>${label}</span>
  <//>`;

/** How much of a limit is used. @param {{value: number, max: number, label: string, tone?: string}} props */
export function Meter({ value, max, label, tone }) {
  const share = max > 0 ? Math.min(1, value / max) : 0;
  const colour = tone || (share > 0.9 ? 'bad' : share > 0.7 ? 'warn' : '');
  return html`
    <div class=${cx('meter', colour)} role="meter" aria-label=${label}
      aria-valuemin="0" aria-valuemax=${max || 0} aria-valuenow=${Math.min(value || 0, max || 0)}>
      <i style=${{ width: `${(share * 100).toFixed(1)}%` }}></i>
    </div>`;
}

/** A term's definition, opened by click or keyboard. Renders nothing if the glossary has no entry. @param {{about: string}} props */
export function Help({ about }) {
  const [open, set] = useState(false);
  const id = useId();
  const text = meaning(about);
  return text && html`
    <span class="help">
      <button type="button" aria-label=${`What is ${about}?`} aria-expanded=${String(open)} aria-describedby=${open ? id : undefined}
        onClick=${() => set(!open)} onBlur=${() => set(false)} onKeyDown=${(e) => e.key === 'Escape' && set(false)}>?</button>
      ${open && html`<span role="tooltip" id=${id}>${text}</span>`}
    </span>`;
}

/** Takes the place of a page's content, if the page needs a virtual host and the user has none. */
export const NoVhost = () => html`
  <${Card}><${Empty} icon="user" title="Your user has no virtual host">An administrator can give it permissions in one, on the Users page.<//><//>`;
