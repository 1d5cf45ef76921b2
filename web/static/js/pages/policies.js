/** Policies and operator policies: the list, with each policy's effect and the queues that it governs, and the form. */
import { html, useMemo } from '../core/dom.js';
import { at } from '../core/api.js';
import { may } from '../core/session.js';
import { usePoll } from '../core/poll.js';
import { href } from '../core/router.js';
import { plural } from '../core/format.js';
import { sentence } from '../domain/keys.js';
import { Page, Card, Empty, Badge, Loading, Note } from '../ui/parts.js';
import { useOneAtATime } from '../ui/dialog.js';
import { LocalList } from '../ui/list.js';
import { useScope } from '../ui/shell.js';
import { NoEffect } from '../ui/features.js';
import { PolicyForm } from './policy-form.js';
import { deletePolicy } from './policy-actions.js';

const sorts = {
  user: {
    title: 'Policies', noun: 'policies', path: 'policies', filter: 'policy', one: 'policy', add: 'Add a policy', allowed: () => may.makePolicies(),
    lead: 'Settings for all queues and exchanges whose names match a pattern. They apply immediately, without redeclaring anything. '
      + 'Only the matching policy with the highest priority applies to an object.',
    none: 'A policy says, for example, that all queues whose names begin with “orders.” are mirrored and keep messages for a day.',
  },
  operator: {
    title: 'Operator policies', noun: 'operator policies', path: 'operator-policies', filter: 'operator_policy', one: 'operator policy', add: 'Add an operator policy',
    allowed: () => may.administer(),
    lead: 'Limits that apply regardless of a queue’s own settings. If both set a number, the lower value applies.',
    none: 'With an operator policy you can, for example, keep every queue under a million messages.',
  },
};

/** The page of policies. */
export const Policies = ({ query, vhost, edit }) => html`<${List} kind="user" query=${edit ? { vhost, edit } : query} />`;

/** The page of operator policies. */
export const OperatorPolicies = ({ query }) => html`<${List} kind="operator" query=${query} />`;

const link = (sort, p) => html`<a class="strong" href=${href([sort.path], { vhost: p.vhost, edit: p.name })}>${p.name}</a>`;

function Delete({ sort, policy: p }) {
  const begin = useOneAtATime(() => deletePolicy(sort, p));
  return html`<button type="button" class="btn danger small" aria-label=${`Delete ${p.name}`} onClick=${begin}>Delete</button>`;
}

const columns = (sort, several, allowed) => [
  { id: 'name', label: 'Policy', fixed: true, by: (p) => p.name, cell: (p) => html`${link(sort, p)} <${Marks} sort=${sort} policy=${p} />` },
  { id: 'vhost', label: 'Virtual host', on: several, by: (p) => p.vhost, cell: (p) => p.vhost },
  { id: 'pattern', label: 'Matches', on: true, by: (p) => p.pattern, cell: (p) => html`<code class="clip wrapped">${p.pattern}</code>` },
  { id: 'apply', label: 'Applies to', on: true, by: (p) => p['apply-to'], cell: (p) => p['apply-to'].replaceAll('_', ' ') },
  {
    id: 'definition', label: 'Effect', on: true,
    cell: (p) => html`<span class="clip medium wrapped" title=${JSON.stringify(p.definition, null, 1)}>${sentence(p.definition)}</span>`,
  },
  { id: 'raw', label: 'Definition', cell: (p) => html`<code class="clip">${JSON.stringify(p.definition)}</code>` },
  { id: 'priority', label: 'Priority', on: true, num: true, by: (p) => p.priority, cell: (p) => p.priority },
  { id: 'governs', label: 'Governs', fixed: true, by: (p) => p.governed_queues, cell: (p) => html`<${Governed} sort=${sort} policy=${p} />` },
  allowed && { id: 'act', label: '', fixed: true, act: true, cell: (p) => html`<${Delete} sort=${sort} policy=${p} />` },
].filter(Boolean);

// Marks warns that a queue type ignores a policy only if such a queue exists. The broker does not count that for operator policies.
const Marks = ({ sort, policy: p }) => html`
  <span class="badges marks">
    ${p.shadowed_by && html`<${Badge} tone="warn" title=${p.shadowed_by.text}>shadowed<//>`}<${NoEffect} object=${p} />
    ${(sort === sorts.operator || p.ignored_by_queues > 0) && html`<${Passed} policy=${p} />`}
  </span>`;

const Passed = ({ policy }) => Object.entries(policy.passed_over_by || {}).map(([kind, keys]) => html`
  <${Badge} key=${kind} tone="warn" title=${`They do not support ${keys.join(', ')}, so they ignore the whole policy.`}>not for ${kind} queues<//>`);

function Governed({ sort, policy: p }) {
  if (p.governed_queues === undefined) return null;
  const queues = plural(p.governed_queues, 'queue');
  const list = href(['queues'], { vhost: p.vhost, [sort.filter]: p.name });
  return html`
    ${p.governed_queues > 0 ? html`<a class="counted" href=${list}>${queues}</a>` : html`<span class="zero">${queues}</span>`}
    ${p.shadowed_by && html`<span class="sub clip narrow">“${p.shadowed_by.name}” wins</span>`}
    ${p.governed_exchanges > 0 && html`<span class="sub">${plural(p.governed_exchanges, 'exchange')}</span>`}`;
}

const keyOf = (p) => JSON.stringify([p.vhost, p.name]);
const reachQuery = '?reach=true&columns=vhost,name,governed_queues,governed_exchanges,ignored_by_queues,shadowed_by';

// useReach adds to each policy what it governs. For that the broker visits every queue, so it is asked less often than for the list.
function useReach(path, policies) {
  const reach = usePoll(path + reachQuery, { pace: 5000 }).data;
  return useMemo(() => {
    const byKey = new Map(reach?.map((p) => [keyOf(p), p]));
    return policies?.map((p) => ({ ...p, ...byKey.get(keyOf(p)) }));
  }, [policies, reach]);
}

function List({ kind, query }) {
  const sort = sorts[kind];
  const { vhost, several, vhosts } = useScope();
  const path = vhost ? at(sort.path, vhost) : `/${sort.path}`;
  const poll = usePoll(path);
  const rows = useReach(path, poll.data);
  const allowed = sort.allowed();
  const list = useMemo(() => columns(sort, several, allowed), [several, kind]);
  const edited = query.edit ? poll.data?.find((p) => p.name === query.edit && p.vhost === query.vhost) : null;
  const missing = query.edit && rows && !edited;
  return html`
    <${Page} title=${sort.title} lead=${sort.lead}>
      <${LocalList} id=${sort.path} noun=${sort.noun} rows=${rows} poll=${poll} columns=${list} keyOf=${keyOf}
        textOf=${(p) => `${p.name} ${p.pattern}`} empty=${html`<${Empty} icon="admin" title=${`No ${sort.noun} yet`}>${sort.none}<//>`} stacks />
      ${missing && html`
        <${Note} tone="warn" title=${`There is no policy “${query.edit}”`}>
          It may have been deleted, or be in a different virtual host.
        <//>`}
      ${allowed && vhosts.length > 0 && (query.edit && !rows ? html`<${Loading} />` : html`
        <${Card} title=${edited ? `Edit policy “${edited.name}”` : sort.add}
          actions=${edited && html`<a class="btn small" href=${href([sort.path])}>New policy</a>`}>
          <${PolicyForm} key=${edited ? `${edited.vhost} ${edited.name}` : ''} policy=${edited} operator=${kind === 'operator'}
            all=${rows || []} vhosts=${vhosts} vhost=${vhost} />
        <//>`)}
      ${!allowed && edited && html`
        <${Card} title=${`Policy “${edited.name}”`}><p>${sentence(edited.definition)}</p><pre>${JSON.stringify(edited, null, 2)}</pre><//>`}
    <//>`;
}
