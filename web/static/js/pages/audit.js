/** The audit trail of one node. The search is stored in the URL. */
import { html, useEffect } from '../core/dom.js';
import { query } from '../core/api.js';
import { usePoll } from '../core/poll.js';
import { go, href, useRoute } from '../core/router.js';
import { plural, time } from '../core/format.js';
import { Page, Card, Badge, Empty, Loaded, Note } from '../ui/parts.js';
import { Field, Form, Select, useForm } from '../ui/forms.js';
import { useVhosts } from '../ui/choices.js';
import { Table } from '../ui/table.js';

/**
 * @typedef {{id: number, timestamp: number, action: string, outcome: 'done'|'refused', user: string, peer: string, via: string,
 *   vhost: string, object: string, detail: string, reason: string}} AuditRecord
 * @typedef {{node: string, problem: string|null, cursor: string|null, records: AuditRecord[]}} AuditPage
 * @typedef {Record<string,string>} Search the fields of the form; from and to are in the browser's time zone
 */

const pageSize = 50;
const blank = { text: '', user: '', action: '', vhost: '', outcome: '', from: '', to: '', node: '' };
const actions = ['login', 'user', 'permission', 'vhost', 'policy', 'exchange', 'binding', 'queue', 'queue.delete', 'queue.purge', 'definitions', 'setting'];

/** @param {string} local from a datetime-local field @returns {number|string} ms since 1970, or the invalid text, which the node rejects */
const moment = (local) => (local ? Date.parse(local) || local : '');

/** @param {string} text */
const clipped = (text) => html`<span class="clip medium" title=${text}>${text}</span>`;

/** @type {import('../ui/table.js').Column[]} */
const columns = [
  { id: 'time', label: 'Time', cell: (r) => time(r.timestamp) },
  { id: 'user', label: 'User', cell: (r) => (r.via === 'node' ? html`<span class="muted">the node</span>` : clipped(r.user)) },
  {
    id: 'action', label: 'Action',
    cell: (r) => html`<span class="badges"><span class="strong">${r.action}</span>${r.outcome === 'refused' && html`<${Badge} tone="bad">refused<//>`}</span>`,
  },
  { id: 'vhost', label: 'Virtual host', cell: (r) => clipped(r.vhost) },
  { id: 'object', label: 'Object', cell: (r) => clipped(r.object) },
  { id: 'detail', label: 'Details', cell: (r) => clipped([r.reason, r.detail].filter(Boolean).join(' · ')) },
  { id: 'peer', label: 'From', cell: (r) => r.peer && html`${r.peer} <span class="muted">${r.via}</span>` },
];

/** @param {{search: Search, nodes: string[], again: () => void}} props nodes is empty on a single node */
function Filters({ search, nodes, again }) {
  const [values, field, set] = useForm(search);
  const vhosts = useVhosts();
  useEffect(() => set(search), [JSON.stringify(search)]);
  const find = async (/** @type {Search} */ next) => {
    set(next);
    go(href(['audit'], next));
    again();
  };
  const reset = html`<button type="button" class="btn" onClick=${() => find({ ...blank, node: search.node })}>Reset filters</button>`;
  return html`
    <${Card}><span></span>
      <${Form} label="Filters" button="Find records" send=${() => find(values)} extra=${reset}>
        <${Field} label="Text in any field" value=${values.text} set=${field('text')} />
        <${Field} label="User" value=${values.user} set=${field('user')} />
        <${Field} label="Action" value=${values.action} set=${field('action')} list=${actions} />
        <${Field} label="In virtual host" value=${values.vhost} set=${field('vhost')} list=${vhosts} />
        <${Select} label="Outcome" value=${values.outcome} set=${field('outcome')} options=${[['', 'any'], 'done', 'refused']} />
        <${Field} label="From" type="datetime-local" value=${values.from} set=${field('from')} />
        <${Field} label="Until" type="datetime-local" value=${values.to} set=${field('to')} />
        ${nodes.length > 0 && html`
          <${Select} label="Node" value=${values.node} set=${(node) => find({ ...values, node })} options=${[['', 'this node'], ...nodes]} />`}
      <//>
    <//>`;
}

/** @param {{page: AuditPage, search: Search, first: boolean}} props first: the page starts with the newest record */
function Records({ page, search, first }) {
  return html`
    ${page.problem && html`
      <${Note} tone="warn" title="The audit file is unusable">
        Records may be missing here, and new ones are kept in memory only. The node reported: “${page.problem}”
      <//>`}
    <section class="card" aria-label="Records">
      <div class="tools">
        <h2>Recorded on ${page.node}</h2>
        <div class="side">
          <span class="count" role="status">${plural(page.records.length, 'record')} on this page</span>
          ${!first && html`<a class="btn small" href=${href(['audit'], search)}>Newest</a>`}
          ${page.cursor && html`<a class="btn small" href=${href(['audit'], { ...search, cursor: page.cursor })}>Older</a>`}
        </div>
      </div>
      ${page.records.length === 0
    ? html`<${Empty} icon="search" title="No record matches">The trail has a fixed size, so its oldest records may be gone.<//>`
    : html`<${Table} label="Audit records" columns=${columns} rows=${page.records} keyOf=${(r) => String(r.id)} />`}
    </section>`;
}

/** The page. */
export function Audit() {
  const { query: asked } = useRoute();
  /** @type {Search} */
  const search = Object.fromEntries(Object.keys(blank).map((key) => [key, asked[key] || '']));
  // The page does not auto-refresh: a search may read the whole trail, and moving rows are hard to
  // read.
  const path = '/audit' + query({ ...search, from: moment(search.from), to: moment(search.to), cursor: asked.cursor, limit: pageSize });
  const poll = usePoll(path, { once: true });
  const names = usePoll('/nodes?columns=name', { once: true }).data?.map((n) => n.name) || [];
  const nodes = names.length > 1 ? names : [];
  const lead = 'Who changed what, and who was denied, newest first.'
    + (nodes.length > 0 ? ' Each node records only its own requests, so check every node.' : '');
  return html`
    <${Page} title="Audit trail" lead=${lead}>
      <${Filters} search=${search} nodes=${nodes} again=${poll.again} />
      <${Loaded} poll=${poll}>${(page) => html`<${Records} page=${page} search=${search} first=${!asked.cursor} />`}<//>
    <//>`;
}
