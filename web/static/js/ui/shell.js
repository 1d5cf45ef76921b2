/** The frame around every page: navigation, and a header with search, virtual host, refresh, theme and user. */
import { html, cx, useState, useEffect, useLayoutEffect, createContext, useContext, useMemo } from '../core/dom.js';
import { useSession, followTags, leave, may } from '../core/session.js';
import { usePoll, paces, pulse, refresh } from '../core/poll.js';
import { keep } from '../core/live.js';
import { usePref, setPref } from '../core/prefs.js';
import { href, go, useRoute } from '../core/router.js';
import { clock, plural } from '../core/format.js';
import { withVisibleEnds } from '../domain/names.js';
import { Icon, Logo } from './icons.js';
import { useTheme, flipTheme } from './theme.js';
import { ask } from './dialog.js';
import { withManualLinks } from './manual-links.js';
import { Palette } from './palette.js';
import { Banners } from './finding-notes.js';
import { FindingsContext, useFindings, useFindingsOf } from './findings.js';

const Place = createContext(null);

/**
 * @typedef {object} Place context that every page can read
 * @property {string[]} vhosts names of the virtual hosts
 * @property {boolean} several whether there is more than one
 * @property {boolean} hasNone whether it is known that the user has none
 * @property {string} vhost the chosen one, '' is all
 * @property {boolean} clustered whether more than one node is running
 * @property {{vhost: string, node: string, state: string}[]} down virtual hosts that are not running on a node
 * @property {Record<string, any>} overview names and versions
 */

/** @returns {Place} */
export const useScope = () => useContext(Place);

const seldom = { pace: 30000 };
const overviewColumns = 'cluster_name,product_name,product_version,amqpd_version,node';

// useScopeOf fetches the data that useScope returns.
function useScopeOf(chosen) {
  const poll = usePoll('/vhosts?columns=name,cluster_state', seldom);
  const overview = usePoll(`/overview?columns=${overviewColumns}`, seldom).data;
  return useMemo(() => {
    const vhosts = (poll.data || []).map((v) => v.name);
    const exists = !poll.data || vhosts.includes(chosen); // assumed until loaded, so that a list is requested only once
    const states = (poll.data || []).flatMap((v) => Object.entries(v.cluster_state || {}).map(([node, state]) => ({ vhost: v.name, node, state })));
    return {
      vhosts, several: vhosts.length > 1, hasNone: poll.data?.length === 0, vhost: exists ? chosen : '',
      clustered: new Set(states.map((s) => s.node)).size > 1,
      down: states.filter((s) => s.state !== 'running'), overview: overview || {},
    };
  }, [poll.data, overview, chosen]);
}

/**
 * Scripts and tests depend on the names of these links.
 * @typedef {[to: string, label: string, icon: string, covers?: string[]]} Link
 */

/** @type {Link[]} */
const main = [
  ['', 'Overview', 'overview'], ['connections', 'Connections', 'connections'], ['channels', 'Channels', 'channels'],
  ['exchanges', 'Exchanges', 'exchanges'], ['queues', 'Queues', 'queues'],
];
/** @type {Link[]} */
const extra = [
  ['health', 'Health', 'health'], ['timeline', 'Timeline', 'timeline'], ['bin', 'Bin', 'trash'],
  ['cluster', 'Cluster', 'node', ['cluster', 'nodes']], ['topology', 'Topology', 'topology'],
  ['messages', 'Messages', 'messages', ['messages', 'stream', 'retained', 'trace']],
  ['usage', 'Usage', 'usage'],
];
/** @type {[to: string, label: string, shown: () => boolean][]} */
const admin = [
  ['users', 'Users', () => may.administer()], ['vhosts', 'Virtual hosts', () => may.administer()], ['policies', 'Policies', () => true],
  ['operator-policies', 'Operator policies', () => true], ['limits', 'Limits', () => true],
  ['links', 'Links', () => may.monitor() || may.makePolicies()], ['definitions', 'Definitions', () => may.administer()],
  ['audit', 'Audit trail', () => may.administer()], ['feature-flags', 'Feature flags', () => may.administer()],
];

// skip moves the focus to the heading without changing the URL.
function skip(e) {
  e.preventDefault();
  document.getElementById('page-title')?.focus();
}

/** @param {{children: *}} props */
export function Shell({ children }) {
  const user = useSession();
  const route = useRoute();
  const [open, setOpen] = useState(false);
  const [chosen] = usePref('vhost', '');
  const place = useScopeOf(chosen);
  const findings = useFindingsOf(place.vhost, route.segments[0] === 'health');
  const [pace] = usePref('refresh', 'live');
  useEffect(() => (pace === 'live' ? keep() : undefined), [pace]);
  useEffect(() => setOpen(false), [route.key]);
  const whoami = usePoll('/whoami', seldom).data;
  useEffect(() => followTags(whoami), [whoami]);
  useKeys();
  return html`
    <${Place.Provider} value=${place}><${FindingsContext.Provider} value=${findings}>
      <div class="shell">
        <a class="skip btn" href="#page-title" onClick=${skip}>Skip to the content</a>
        <${Nav} open=${open} at=${route.segments[0] || ''} place=${place} />
        ${open && html`<button type="button" class="veil" aria-label="Close the menu" onClick=${() => setOpen(false)}></button>`}
        <div>
          <${Bar} place=${place} user=${user} menu=${() => setOpen(true)} open=${open} />
          <${Lost} />
          <main id="main"><${Banners} />${children}</main>
        </div>
      </div>
    <//><//>`;
}

// Trouble is the number of critical findings and warnings. It is not part of its link's or button's name.
function Trouble() {
  const { data, error } = useFindings().report;
  if (error) return html`<span class="trouble" aria-hidden="true" title="The broker’s health is unknown">?</span>`;
  const { critical: bad = 0, warning: warn = 0 } = data?.counts || {};
  return bad + warn > 0 && html`
    <span class=${cx('trouble', bad ? 'bad' : 'warn')} aria-hidden="true" title=${`${bad} critical, ${plural(warn, 'warning')}`}>${bad + warn > 99 ? '99+' : bad + warn}</span>`;
}

function Nav({ open, at, place }) {
  /** @param {Link|[string, string, ...*]} link @param {boolean} [sub] */
  const item = ([to, label, icon, covers], sub) => html`
    <a key=${to} class=${cx('nav-item', sub && 'sub')} href=${href([to])} aria-current=${(covers || [to]).includes(at) ? 'page' : undefined}>
      ${!sub && html`<${Icon} name=${icon} />`}${label}${to === 'health' && html`<${Trouble} />`}</a>`;
  return html`
    <nav class=${open ? 'nav open' : 'nav'} aria-label="Main">
      <a class="brand" href="#/"><${Logo} /><span>amqpd</span></a>
      <${Where} overview=${place.overview} />
      <div class="nav-group">${main.map((m) => item(m))}</div>
      <div class="nav-group">${extra.filter(([to]) => to !== 'cluster' || may.monitor()).map((m) => item(m))}</div>
      <div class="nav-group">
        <a class="nav-item" href="#/admin" aria-current=${at === 'admin' ? 'page' : undefined}><${Icon} name="admin" />Admin</a>
        ${admin.filter(([, , shown]) => shown()).map((m) => item(m, true))}
      </div>
      <div class="nav-foot">
        <a href="api/index.html">HTTP API</a><a href="cli/index.html">Command line</a><a href="manual/">Manual</a><span>${versionOf(place.overview)}</span>
      </div>
    </nav>`;
}

// Where names both the cluster and the serving node, because a cluster is named after its first node by default.
const Where = ({ overview: o }) => html`
  <dl class="where"><dt>Cluster</dt><dd title=${o.cluster_name}>${o.cluster_name}</dd><dt>Node</dt><dd title=${`${o.node} serves this page`}>${o.node}</dd></dl>`;

// versionOf formats amqpd's version. The API's product_version field holds RabbitMQ's, for compatibility.
const versionOf = (o) => o.amqpd_version && `amqpd ${o.amqpd_version}, compatible with ${o.product_name} ${o.product_version}`;

// Scope selects the virtual host that lists are filtered by.
const Scope = ({ vhosts, vhost }) => html`
  <label class="vhost-pick"><span class="hide-s">Scope</span>
    <select aria-label="Scope" title="Filter lists by virtual host" value=${vhost} onChange=${(e) => setPref('vhost', e.target.value)}>
      <option value="" selected=${vhost === ''}>All virtual hosts</option>
      ${vhosts.map((v) => html`<option key=${v} value=${v} selected=${v === vhost}>${withVisibleEnds(v)}</option>`)}
    </select></label>`;

function Bar({ place, user, menu, open }) {
  const theme = useTheme();
  const other = theme === 'dark' ? 'Light theme' : 'Dark theme';
  const [pace, setPace] = usePref('refresh', 'live');
  return html`
    <header class="bar">
      <span class="menu-btn">
        <button type="button" class="btn quiet icon" aria-label="Open the menu" aria-expanded=${String(open)} onClick=${menu}><${Icon} name="menu" /></button>
        <${Trouble} />
      </span>
      <button type="button" class="seek" onClick=${() => ask(Palette)} aria-label="Search">
        <${Icon} name="search" /><span class="grow">Search</span><kbd>/</kbd></button>
      <span class="grow hide-s"></span>
      ${place.several && html`<${Scope} vhosts=${place.vhosts} vhost=${place.vhost} />`}
      <div class="live"><${Pulse} pace=${pace} />
        <select aria-label="Refresh" title="Refresh interval" value=${pace}
          onChange=${(e) => setPace(e.target.value === 'live' ? 'live' : Number(e.target.value))}>
          ${paces.map(([ms, label]) => html`<option key=${ms} value=${ms} selected=${ms === pace}>${label}</option>`)}
        </select></div>
      <button type="button" class="btn quiet icon" aria-label=${other} title=${other} onClick=${flipTheme}>
        <${Icon} name=${theme === 'dark' ? 'sun' : 'moon'} /></button>
      <a class="who hide-s" href=${may.administer() ? href(['users', user.name]) : href(['admin'])} title=${user.tags.join(', ')}>
        <i aria-hidden="true">${[...user.name][0]}</i>${user.name}</a>
      <button type="button" class="btn quiet icon" aria-label="Log out" title="Log out" onClick=${leave}><${Icon} name="leave" /></button>
    </header>`;
}

function usePulse() {
  const [, again] = useState(0);
  useEffect(() => {
    const listener = () => again((n) => n + 1);
    pulse.listeners.add(listener);
    listener(); // the pulse may have changed since the render
    return () => pulse.listeners.delete(listener);
  }, []);
  return pulse;
}

function Pulse({ pace }) {
  const { at, error, live } = usePulse();
  const state = error ? 'Offline' : !pace ? 'Paused' : live ? 'Live' : 'Polling';
  return html`
    <button type="button" class=${`pulse ${state.toLowerCase()}`} onClick=${refresh} title=${`Refreshed at ${clock(at)}. Click to refresh now.`}>
      <i aria-hidden="true"></i><span>${state}</span><span class="sr">, refreshed at ${clock(at)}</span></button>`;
}

function Lost() {
  const { error, at } = usePulse();
  return error && html`<p class="lost" role="alert">${error.message}. ${withManualLinks(error.advice)}${at > 0 && ` What you see is from ${clock(at)}.`}</p>`;
}

const places = {
  o: '', c: 'connections', h: 'channels', e: 'exchanges', q: 'queues', m: 'messages', t: 'topology', w: 'health', a: 'admin', p: 'policies', u: 'users',
};

// useKeys installs the keyboard shortcuts before the first paint: / and Ctrl-K open the search, and
// g followed by a letter opens a page.
function useKeys() {
  useLayoutEffect(() => {
    let leader = 0;
    const listener = (e) => {
      const typing = /^(INPUT|TEXTAREA|SELECT)$/.test(e.target.tagName) || document.querySelector('dialog[open]');
      if ((e.ctrlKey || e.metaKey) && e.key === 'k' && !document.querySelector('dialog[open]')) {
        e.preventDefault();
        ask(Palette);
      } else if (typing || e.ctrlKey || e.metaKey || e.altKey) {
        return;
      } else if (e.key === '/') {
        e.preventDefault();
        ask(Palette);
      } else if (e.key === 'g') {
        leader = Date.now();
      } else if (Date.now() - leader < 1500 && e.key in places) {
        leader = 0;
        go(href([places[e.key]]));
      }
    };
    window.addEventListener('keydown', listener);
    return () => window.removeEventListener('keydown', listener);
  }, []);
}
