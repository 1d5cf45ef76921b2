/** Policies and operator policies: the list, with each policy's effect and conflicts, and the form. */
import { html, useMemo } from '../core/dom.js';
import { at } from '../core/api.js';
import { del } from '../core/deletion.js';
import { may } from '../core/session.js';
import { usePoll, refresh } from '../core/poll.js';
import { patchQuery, href } from '../core/router.js';
import { sentence } from '../domain/keys.js';
import { shadow, ignoredText } from '../domain/policies.js';
import { Page, Card, Empty, Badge, Loading, Note } from '../ui/parts.js';
import { LocalList } from '../ui/list.js';
import { confirm } from '../ui/dialog.js';
import { useScope } from '../ui/shell.js';
import { NoEffect } from '../ui/features.js';
import { PolicyForm } from './policy-form.js';

const sorts = {
  user: {
    title: 'Policies', noun: 'policies', path: 'policies', one: 'policy', add: 'Add a policy', allowed: () => may.makePolicies(),
    lead: 'Settings for all queues and exchanges whose names match a pattern. They apply immediately, without redeclaring anything. '
      + 'Only the matching policy with the highest priority applies to an object.',
    none: 'A policy says, for example, that all queues whose names begin with “orders.” are mirrored and keep messages for a day.',
  },
  operator: {
    title: 'Operator policies', noun: 'operator policies', path: 'operator-policies', one: 'operator policy', add: 'Add an operator policy',
    allowed: () => may.administer(),
    lead: 'Limits that apply regardless of a queue’s own settings. If both set a number, the lower value applies.',
    none: 'With an operator policy you can, for example, keep every queue under a million messages.',
  },
};

/** The page of policies. */
export const Policies = ({ query, vhost, edit }) => html`<${List} kind="user" query=${edit ? { vhost, edit } : query} />`;

/** The page of operator policies. */
export const OperatorPolicies = ({ query }) => html`<${List} kind="operator" query=${query} />`;

const remove = (sort, p) => confirm({
  title: `Delete the ${sort.one} “${p.name}”?`, action: 'Delete policy',
  lost: [
    `its settings on everything that matches “${p.pattern}” in the virtual host “${p.vhost}”: ${sentence(p.definition)}`,
    'the next policy that matches takes over immediately',
  ],
  run: () => del(at(sort.path, p.vhost, p.name)), said: `Policy “${p.name}” deleted`,
  next: () => { patchQuery({ edit: '', vhost: '' }); refresh(); },
});

const link = (sort, p) => html`<a class="strong" href=${href([sort.path], { vhost: p.vhost, edit: p.name })}>${p.name}</a>`;
const Delete = ({ sort, policy: p }) => html`
  <button type="button" class="btn danger small" aria-label=${`Delete ${p.name}`} onClick=${() => remove(sort, p)}>Delete</button>`;

const columns = (sort, several, all, allowed) => [
  { id: 'name', label: 'Policy', fixed: true, by: (p) => p.name, cell: (p) => html`${link(sort, p)} <${Marks} policy=${p} all=${all} />` },
  { id: 'vhost', label: 'Virtual host', on: several, by: (p) => p.vhost, cell: (p) => p.vhost },
  { id: 'pattern', label: 'Matches', on: true, by: (p) => p.pattern, cell: (p) => html`<code class="clip wrapped">${p.pattern}</code>` },
  { id: 'apply', label: 'Applies to', on: true, by: (p) => p['apply-to'], cell: (p) => p['apply-to'].replaceAll('_', ' ') },
  {
    id: 'definition', label: 'Effect', on: true,
    cell: (p) => html`<span class="clip medium wrapped" title=${JSON.stringify(p.definition, null, 1)}>${sentence(p.definition)}</span>`,
  },
  { id: 'raw', label: 'Definition', cell: (p) => html`<code class="clip">${JSON.stringify(p.definition)}</code>` },
  { id: 'priority', label: 'Priority', on: true, num: true, by: (p) => p.priority, cell: (p) => p.priority },
  allowed && { id: 'act', label: '', fixed: true, act: true, cell: (p) => html`<${Delete} sort=${sort} policy=${p} />` },
].filter(Boolean);

const Marks = ({ policy, all }) => html`<${Shadow} policy=${policy} all=${all} /> <${NoEffect} object=${policy} /> <${Passed} policy=${policy} />`;

const Passed = ({ policy }) => Object.entries(policy.passed_over_by || {}).map(([kind, keys]) => html`
  <${Badge} key=${kind} tone="warn" title=${ignoredText(kind, keys)}>not for ${kind} queues<//>`);

function Shadow({ policy, all }) {
  const s = shadow(policy, all);
  if (!s) return null;
  const words = s.certain
    ? `“${s.by.name}” matches the same objects with a higher priority, so this policy never applies`
    : `“${s.by.name}” has the same pattern and priority: it is undefined which one applies`;
  return html`<${Badge} tone="warn" title=${words}>${s.certain ? 'shadowed' : 'tie'}<//>`;
}

function List({ kind, query }) {
  const sort = sorts[kind];
  const { vhost, several, vhosts } = useScope();
  const poll = usePoll(vhost ? at(sort.path, vhost) : `/${sort.path}`);
  const rows = poll.data;
  const allowed = sort.allowed();
  const list = useMemo(() => columns(sort, several, rows || [], allowed), [rows, several, kind]);
  const edited = query.edit ? rows?.find((p) => p.name === query.edit && p.vhost === query.vhost) : null;
  const missing = query.edit && rows && !edited;
  return html`
    <${Page} title=${sort.title} lead=${sort.lead}>
      <${LocalList} id=${sort.path} noun=${sort.noun} rows=${rows} poll=${poll} columns=${list} keyOf=${(p) => `${p.vhost} ${p.name}`}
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
