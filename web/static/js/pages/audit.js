/** The audit trails of all nodes as one list. The search is stored in the URL. */
import { html, useEffect, useState, useMedia } from '../core/dom.js';
import { usePoll } from '../core/poll.js';
import { go, href, useRoute } from '../core/router.js';
import { count, plural, time } from '../core/format.js';
import { readTrails } from '../domain/audit.js';
import { Page, Badge, Empty, Fold, Loaded, Note } from '../ui/parts.js';
import { Field, Form, Select, useForm } from '../ui/forms.js';
import { useVhosts } from '../ui/choices.js';
import { Table } from '../ui/table.js';

/**
 * @typedef {Record<string,string>} Search the fields of the form; from and to are in the browser's time zone
 */

const blank = { text: '', user: '', action: '', vhost: '', outcome: '', from: '', to: '', node: '' };
const actions = ['login', 'user', 'permission', 'vhost', 'policy', 'exchange', 'binding', 'queue', 'queue.delete', 'queue.purge',
  'message', 'failover', 'definitions', 'setting'];

/** @param {string} local from a datetime-local field @returns {number|string} ms since 1970, or the invalid text, which the node rejects */
const moment = (local) => (local ? Date.parse(local) || local : '');

/** @param {string} text */
const wrapped = (text) => text && html`<span class="audit-text">${text}</span>`;

/** @type {import('../ui/table.js').Column[]} */
const columns = [
  { id: 'time', label: 'Time', cell: (r) => html`${time(r.timestamp)}${r.times > 1 && html`<span class="sub">${count(r.times)} times since ${time(r.since)}</span>`}` },
  { id: 'user', label: 'User', cell: (r) => (r.via === 'node' ? html`<span class="muted">the node</span>` : wrapped(r.user)) },
  {
    id: 'action', label: 'Action',
    cell: (r) => html`<span class="badges"><span class="strong">${r.action}</span>${r.outcome === 'refused' && html`<${Badge} tone="bad">refused<//>`}</span>`,
  },
  { id: 'object', label: 'Object', cell: (r) => html`${wrapped(r.object)}${r.vhost && html`<span class="sub">in ${r.vhost}</span>`}` },
  { id: 'detail', label: 'Details', cell: (r) => wrapped([r.reason, r.detail].filter(Boolean).join(' · ')) },
  { id: 'peer', label: 'From', cell: (r) => html`${r.peer}<span class="sub">${r.peer && `${r.via}, `}${r.node}</span>` },
];

/** @param {{search: Search, nodes: string[], again: () => void}} props nodes is empty on a single node */
function Filters({ search, nodes, again }) {
  const [values, field, set] = useForm(search);
  const vhosts = useVhosts();
  const wide = useMedia('(min-width: 48rem)');
  useEffect(() => set(search), [JSON.stringify(search)]);
  const find = async (/** @type {Search} */ next) => {
    set(next);
    go(href(['audit'], next));
    again();
  };
  const reset = html`<button type="button" class="btn" onClick=${() => find({ ...blank, node: search.node })}>Reset filters</button>`;
  return html`
    <${Fold} id=${wide ? 'audit.filters' : 'audit.filters.narrow'} title="Filters" open=${wide}>
      <${Form} label="Find records" button="Find records" send=${() => find(values)} extra=${reset}>
        <${Field} label="Text in any field" value=${values.text} set=${field('text')} />
        <${Field} label="User" value=${values.user} set=${field('user')} />
        <${Field} label="Action" value=${values.action} set=${field('action')} list=${actions} />
        <${Field} label="In virtual host" value=${values.vhost} set=${field('vhost')} list=${vhosts} />
        <${Select} label="Outcome" value=${values.outcome} set=${field('outcome')} options=${[['', 'any'], 'done', 'refused']} />
        <${Field} label="From" type="datetime-local" value=${values.from} set=${field('from')} />
        <${Field} label="Until" type="datetime-local" value=${values.to} set=${field('to')} />
        ${nodes.length > 0 && html`
          <${Select} label="Node" value=${values.node} set=${(node) => find({ ...values, node })} options=${[['', 'all nodes'], ...nodes]} />`}
      <//>
    <//>`;
}

/** @param {{page: import('../domain/audit.js').AuditPage, nodes: string[], search: Search, first: boolean}} props first: the page starts with the newest record */
function Records({ page, nodes, search, first }) {
  return html`
    ${page.problems.length > 0 && html`<${Note} tone="warn" title="Records may be missing">${page.problems.join(' ')}<//>`}
    <section class="card" aria-label="Records">
      <div class="tools">
        <h2>Recorded on ${nodes.length === 1 ? nodes[0] : plural(nodes.length, 'node')}</h2>
        <div class="side">
          <span class="count" role="status">${plural(page.rows.length, 'record')} on this page</span>
          ${!first && html`<a class="btn small" href=${href(['audit'], search)}>Newest</a>`}
          ${page.cursor && html`<a class="btn small" href=${href(['audit'], { ...search, cursor: page.cursor })}>Older</a>`}
        </div>
      </div>
      ${page.rows.length === 0
    ? html`<${Empty} icon="search" title="No record matches">The trail has a fixed size, so its oldest records may be gone.<//>`
    : html`<${Table} label="Audit records" columns=${columns} rows=${page.rows} keyOf=${(r) => `${r.node} ${r.id}`} stacks />`}
    </section>`;
}

/** The page. */
export function Audit() {
  const { query: asked } = useRoute();
  /** @type {Search} */
  const search = Object.fromEntries(Object.keys(blank).map((key) => [key, asked[key] || '']));
  const members = usePoll('/nodes?columns=name,running', { once: true });
  const all = members.data || [];
  const chosen = all.filter((n) => !search.node || n.name === search.node);
  const nodes = chosen.filter((n) => n.running).map((n) => n.name);
  const down = chosen.filter((n) => !n.running).map((n) => `${n.name} is down.`);
  const poll = useTrails(all.length > 0 && nodes, { ...search, from: moment(search.from), to: moment(search.to) }, asked.cursor);
  return html`
    <${Page} title="Audit trail" lead="Who changed what, and who was denied, newest first.">
      <${Filters} search=${search} nodes=${all.length > 1 ? all.map((n) => n.name) : []} again=${poll.again} />
      <${Loaded} poll=${members.data ? poll : members}>${(page) => html`
        <${Records} page=${{ ...page, problems: [...down, ...page.problems] }} nodes=${nodes} search=${search} first=${!asked.cursor} />`}<//>
    <//>`;
}

// useTrails does not refresh by itself: a search may read whole trails, and moving rows are hard to read.
function useTrails(nodes, search, cursor) {
  const [state, set] = useState({ data: undefined, error: null, loading: true });
  const [round, setRound] = useState(0);
  useEffect(() => {
    const abort = new AbortController();
    const end = (result) => abort.signal.aborted || set({ ...result, loading: false });
    if (nodes) readTrails(nodes, search, cursor, abort.signal).then((data) => end({ data, error: null }), (error) => end({ error }));
    return () => abort.abort();
  }, [JSON.stringify([nodes, search, cursor, round])]);
  return { ...state, again: () => setRound((n) => n + 1) };
}
