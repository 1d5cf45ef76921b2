/** The retained MQTT messages of one virtual host. The search is stored in the URL. */
import { html, useEffect } from '../core/dom.js';
import { at, get, query, request } from '../core/api.js';
import { usePoll } from '../core/poll.js';
import { go, href, useRoute } from '../core/router.js';
import { bytes, plural, time } from '../core/format.js';
import { Page, Card, Empty, Loaded, Note } from '../ui/parts.js';
import { Field, Form, Select, useForm } from '../ui/forms.js';
import { useVhosts } from '../ui/choices.js';
import { ask, attempt, confirm, say, Dialog } from '../ui/dialog.js';
import { confirmLoss } from '../ui/loss.js';
import { Message } from '../ui/message.js';
import { useScope } from '../ui/shell.js';
import { Table } from '../ui/table.js';

/**
 * @typedef {{topic: string, payload: string, payload_encoding: string, payload_bytes: number, expires_at: number|null}} Retained
 * @typedef {{total: number, bytes: number, max_bytes: number|null, cursor: string|null, messages: Retained[]}} RetainedPage
 * @typedef {{vhost: string, prefix: string}} Search
 */

const pageSize = 50;
const previewBytes = 200;
const nearlyFull = 0.9;

const Shown = ({ message, done }) => html`
  <${Dialog} title="Retained message" wide done=${done}>
    <p><code>${message.topic}</code></p>
    <${Message} message=${message} />
    <footer><button type="button" class="btn" onClick=${() => done()}>Close</button></footer>
  <//>`;

/** @param {string} vhost @param {() => void} again @returns {import('../ui/table.js').Column[]} */
function columns(vhost, again) {
  const path = (m) => at('mqtt', 'retained', vhost, m.topic);
  const show = (m) => attempt(async () => { ask(Shown, { message: await get(path(m)) }); });
  const remove = (m) => confirm({
    title: 'Delete the retained message?', text: `New subscribers of “${m.topic}” get nothing until the next one is published.`,
    action: 'Delete message', run: () => request('DELETE', path(m)), said: 'Retained message deleted', next: again,
  });
  return [
    { id: 'topic', label: 'Topic', cell: (m) => html`<span class="strong clip name wrapped" title=${m.topic}>${m.topic}</span>` },
    {
      id: 'payload', label: 'Payload',
      cell: (m) => (m.payload_encoding === 'string' ? html`<code class="clip medium">${m.payload}</code>` : html`<span class="muted">binary</span>`),
    },
    { id: 'size', label: 'Size', num: true, cell: (m) => bytes(m.payload_bytes) },
    { id: 'expires', label: 'Expires', cell: (m) => (m.expires_at ? time(m.expires_at) : 'never') },
    {
      id: 'actions', label: 'Actions',
      cell: (m) => html`
        <span class="badges">
          <button type="button" class="btn small" aria-label=${`Show ${m.topic}`} onClick=${() => show(m)}>Show</button>
          <button type="button" class="btn small" aria-label=${`Delete ${m.topic}`} onClick=${() => remove(m)}>Delete</button>
        </span>`,
    },
  ];
}

/** @param {{search: Search, vhosts: string[], again: () => void}} props */
function Filters({ search, vhosts, again }) {
  const [values, field, set] = useForm(search);
  useEffect(() => set(search), [search.vhost, search.prefix]);
  const find = async (/** @type {Search} */ next) => {
    go(href(['retained'], next));
    again();
  };
  return html`
    <${Card}><span></span>
      <${Form} label="Filters" button="Find messages" send=${() => find(values)}>
        ${vhosts.length > 1 && html`<${Select} label="In virtual host" value=${values.vhost} set=${(vhost) => find({ ...values, vhost })} options=${vhosts} />`}
        <${Field} label="Topic begins with" value=${values.prefix} set=${field('prefix')} hint="Plain text; + and # are not wildcards here." />
      <//>
    <//>`;
}

/** How many messages a search matches, as far as its first page tells. @param {RetainedPage} page @param {string} prefix */
function matching(page, prefix) {
  if (!prefix) return plural(page.total, 'message');
  return `${page.cursor ? 'more than ' : ''}${plural(page.messages.length, 'message')}`;
}

/** @param {Search} search @param {string} [cursor] */
const pathOf = ({ vhost, prefix }, cursor) => at('mqtt', 'retained', vhost) + query({ prefix, cursor, limit: pageSize, truncate: previewBytes });

/** @param {Search} search @param {() => void} again */
const purge = ({ vhost, prefix }, again) => confirmLoss(pathOf({ vhost, prefix }), (page) => ({
  title: 'Delete retained messages?', action: 'Delete messages', word: 'delete', next: again,
  lost: [`Every retained message in the virtual host “${vhost}”${prefix && ` whose topic begins with “${prefix}”`}: ${matching(page, prefix)}`],
  run: async () => {
    const { deleted, refused } = await request('DELETE', `${at('mqtt', 'retained', vhost)}?prefix=${encodeURIComponent(prefix)}`);
    say(`${plural(deleted, 'message')} deleted`, refused > 0 ? `${plural(refused, 'message')} kept for lack of the write permission` : undefined);
  },
}));

/** @param {{page: RetainedPage, search: Search, first: boolean, again: () => void}} props first: the page starts with the first topic */
function Topics({ page, search, first, again }) {
  return html`
    ${page.max_bytes !== null && page.bytes >= nearlyFull * page.max_bytes && html`
      <${Note} tone="warn" title="The virtual host is near its limit">
        Messages that do not fit are not retained. Delete some, or raise mqtt-retained-max-bytes.
      <//>`}
    <section class="card" aria-label="Topics">
      <div class="tools">
        <h2>${plural(page.total, 'message')} in ${search.vhost}</h2>
        <div class="side">
          <span class="count" role="status">${bytes(page.bytes)}${page.max_bytes !== null && ` of ${bytes(page.max_bytes)}`}</span>
          ${!first && html`<a class="btn small" href=${href(['retained'], search)}>First</a>`}
          ${page.cursor && html`<a class="btn small" href=${href(['retained'], { ...search, cursor: page.cursor })}>Next</a>`}
          ${page.messages.length > 0 && html`
            <button type="button" class="btn small danger" onClick=${() => purge(search, again)}>
              ${search.prefix ? 'Delete all matches' : 'Delete all'}</button>`}
        </div>
      </div>
      ${page.messages.length === 0
    ? html`<${Empty} icon="search" title="No retained message matches">Topics that you may not read are left out.<//>`
    : html`<${Table} label="Retained messages" stacks columns=${columns(search.vhost, again)} rows=${page.messages} keyOf=${(m) => m.topic} />`}
    </section>`;
}

/** @param {{search: Search, vhosts: string[], cursor?: string}} props */
function Found({ search, vhosts, cursor }) {
  const poll = usePoll(pathOf(search, cursor), { once: true });
  return html`
    <${Filters} search=${search} vhosts=${vhosts} again=${poll.again} />
    <${Loaded} poll=${poll}>${(page) => html`<${Topics} page=${page} search=${search} first=${!cursor} again=${poll.again} />`}<//>`;
}

/** The page. */
export function RetainedMessages() {
  const { query: asked } = useRoute();
  const scope = useScope();
  const vhosts = useVhosts();
  const vhost = asked.vhost || scope.vhost || vhosts[0];
  return html`
    <${Page} title="Retained messages" crumbs=${[['Messages', href(['messages'])]]} lead="The last value of each MQTT topic, which new subscribers get first.">
      ${vhost && html`<${Found} search=${{ vhost, prefix: asked.prefix || '' }} vhosts=${vhosts} cursor=${asked.cursor} />`}
    <//>`;
}
