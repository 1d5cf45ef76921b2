/** The use of every limit, the dates of expiry, and the forms for the limits of virtual hosts and users. */
import { html, useState } from '../core/dom.js';
import { at } from '../core/api.js';
import { del } from '../core/deletion.js';
import { may } from '../core/session.js';
import { usePoll, refresh } from '../core/poll.js';
import { bytes, count, duration, elapsed, time } from '../core/format.js';
import { Page, Card, Loaded, Empty, Badge } from '../ui/parts.js';
import { SmallTable } from '../ui/table.js';
import { Used } from '../ui/used.js';
import { FindingNotes, pageOf } from '../ui/finding-notes.js';
import { Form, Field, Select, useForm } from '../ui/forms.js';
import { Conflict, useEdit } from '../ui/edit.js';
import { withDefinitionKept } from '../ui/bin.js';
import { confirm, say } from '../ui/dialog.js';
import { useVhosts } from '../ui/choices.js';

const publishRate = ['max-publish-rate', 'Messages a second'];
const kinds = {
  vhost: {
    title: 'Virtual host limits', label: 'Virtual host', path: 'vhost-limits',
    names: [['max-connections', 'Connections'], ['max-queues', 'Queues'], ['max-stored-bytes', 'Stored bytes'], publishRate],
  },
  user: { title: 'User limits', label: 'User', path: 'user-limits', names: [['max-connections', 'Connections'], ['max-channels', 'Channels'], publishRate] },
};

/** The page. */
export const Limits = () => html`
  <${Page} title="Limits" lead="The limits, and how much of each is used. Existing objects over a limit stay; new ones are refused. Publishers wait.">
    <${FindingNotes} about=${(f) => pageOf(f) === 'limits'} />
    <${CurrentUse} />
    <div class="grid two"><${Kind} kind="vhost" /><${Kind} kind="user" /></div>
  <//>`;

const few = 8; // limits listed at first

const scopes = { vhost: 'virtual host', connection: 'the fullest connection of' };

const keyOf = (u) => JSON.stringify([u.limit, u.scope, u.name, u.node]);
const share = (u) => (u.max > 0 ? u.used / u.max : 1);

const Subject = ({ use: u }) => html`
  <span class="wraps"><span class="muted">${scopes[u.scope] || u.scope}</span> ${u.name || u.node}
    ${u.name && u.node && u.node !== u.name && html` <span class="muted">on</span> ${u.node}`}</span>`;

const Remaining = ({ use: u }) => (u.expires_at <= Date.now()
  ? html`<${Badge} tone="bad">expired ${elapsed(u.expires_at)} ago<//>`
  : html`<${Badge} tone=${u.near ? 'warn' : 'ok'}>${duration(u.expires_at - Date.now())}<//>`);

const naming = [
  { id: 'limit', label: 'Setting', cell: (u) => html`<span class="strong">${u.limit}</span>` },
  { id: 'of', label: 'Applies to', cell: (u) => html`<${Subject} use=${u} />` },
];
const useColumns = [
  ...naming,
  { id: 'use', label: 'Use', cell: (u) => html`<${Used} label=${`Use of ${u.limit}`} used=${u.used} limit=${u.max} format=${u.unit === 'bytes' ? bytes : count} />` },
];
const largestColumn = { id: 'largest', label: 'Largest user', cell: (u) => u.largest_user && html`<span class="wraps">${u.largest_user}</span>` };
const expiryColumns = [
  ...naming,
  { id: 'at', label: 'Expires', cell: (u) => time(u.expires_at) },
  { id: 'left', label: 'Time left', cell: (u) => html`<${Remaining} use=${u} />` },
];

function CurrentUse() {
  const poll = usePoll('/limit-use');
  const [all, setAll] = useState(false);
  const limits = (poll.data || []).filter((u) => !u.expires_at).sort((a, b) => b.near - a.near || share(b) - share(a));
  const dates = (poll.data || []).filter((u) => u.expires_at).sort((a, b) => a.expires_at - b.expires_at);
  const more = limits.length > few && html`
    <button type="button" class="btn quiet small" onClick=${() => setAll(!all)}>${all ? 'Show fewer' : `Show all ${count(limits.length)}`}</button>`;
  return html`
    <${Loaded} poll=${poll}>${() => html`
      ${limits.length > 0 && html`
        <${Card} title="Current use" lead="The fullest first." actions=${more} flush>
          <${SmallTable} label="Use" columns=${limits.some((u) => u.largest_user) ? [...useColumns, largestColumn] : useColumns}
            rows=${all ? limits : limits.slice(0, few)} keyOf=${keyOf} stacks />
        <//>`}
      ${dates.length > 0 && html`
        <${Card} title="Dates of expiry" flush><${SmallTable} label="Expiry" columns=${expiryColumns} rows=${dates} keyOf=${keyOf} stacks /><//>`}`}
    <//>`;
}

function Kind({ kind }) {
  const k = kinds[kind];
  const poll = usePoll(`/${k.path}`);
  const rows = (poll.data || []).flatMap((l) => Object.entries(Array.isArray(l.value) ? {} : l.value).map(([name, value]) => ({ of: l[kind], name, value })));
  const clear = (r) => confirm(withDefinitionKept({
    title: 'Clear this limit?', lost: [`${r.name} of “${r.of}”: it becomes unlimited`], action: 'Clear',
    run: () => del(at(k.path, r.of, r.name)), next: refresh,
  }));
  const columns = [
    { id: 'of', label: k.label, by: (r) => r.of, cell: (r) => r.of }, { id: 'name', label: 'Limit', by: (r) => r.name, cell: (r) => r.name },
    { id: 'value', label: 'Value', num: true, by: (r) => r.value, cell: (r) => (r.value < 0 ? 'none' : count(r.value)) },
    may.administer() && {
      id: 'act', label: '', act: true,
      cell: (r) => html`<button type="button" class="btn danger small" aria-label=${`Clear ${r.name} of ${r.of}`} onClick=${() => clear(r)}>Clear</button>`,
    },
  ].filter(Boolean);
  return html`
    <${Card} title=${k.title}>
      <${Loaded} poll=${poll}>${() => html`
        <${SmallTable} label=${k.title} columns=${columns} rows=${rows} keyOf=${(r) => `${r.of} ${r.name}`} stacks
          empty=${html`<${Empty} title="No limits set">Limits of the nodes, and ${kind === 'vhost' ? 'of users' : 'of virtual hosts'}, still apply.<//>`} />`}<//>
      ${may.administer() && html`<${SetLimit} kind=${kind} k=${k} rows=${poll.data && rows} />`}
    <//>`;
}

function SetLimit({ kind, k, rows }) {
  const [f, on] = useForm({ of: '', name: 'max-connections' });
  const vhosts = useVhosts((list) => { if (kind === 'vhost') on('of')(list[0]); });
  const users = usePoll(kind === 'user' ? '/users?columns=name' : null, { once: true });
  const options = kind === 'vhost' ? vhosts : (users.data || []).map((u) => u.name);
  const owner = f.of || options[0];
  const row = rows?.find((r) => r.of === owner && r.name === f.name);
  const present = row && { ...row, version: String(row.value) }; // a limit's value is its version
  const edit = useEdit(rows && [owner, f.name], present, (limit) => ({ value: limit?.version ?? '' }));
  const { value } = edit.values;
  const bad = value !== '' && !/^-?\d+$/.test(value.trim());
  const send = async () => {
    await edit.save(at(k.path, owner, f.name), { value: Number(value) });
    say('Limit set');
  };
  return html`
    <${Form} send=${send} button="Set limit" label=${`Set a ${k.label.toLowerCase()} limit`} disabled=${bad || options.length === 0}>
      <${Select} label=${k.label} value=${owner || ''} set=${on('of')} options=${options} />
      <${Select} label="Limit" value=${f.name} set=${on('name')} options=${k.names} />
      <${Field} label="Value" value=${value} set=${edit.on('value')} required inputmode="numeric"
        fault=${bad ? 'Enter an integer; a negative value means no limit' : ''} />
      <${Conflict} edit=${edit} />
    <//>`;
}
