/** What each virtual host, queue and node stores, and the quotas of virtual hosts. */
import { html } from '../core/dom.js';
import { at, get, put } from '../core/api.js';
import { may } from '../core/session.js';
import { refresh, usePoll } from '../core/poll.js';
import { href, queueHref, exchangeHref } from '../core/router.js';
import { bytes, count, plural, rate, rateOf } from '../core/format.js';
import { Page, Card, Loaded, Empty, Note, Badge } from '../ui/parts.js';
import { SmallTable } from '../ui/table.js';
import { Form, Field, useForm } from '../ui/forms.js';
import { Conflict, useEdit } from '../ui/edit.js';
import { Dialog, ask, say } from '../ui/dialog.js';
import { Used, NodeName } from '../ui/used.js';
import { FindingNotes, pageOf } from '../ui/finding-notes.js';
import { useDiskUse } from '../ui/usage.js';

const mebibyte = 2 ** 20;
const mostVhosts = 200;

const size = (label, of) => ({ id: label, label, num: true, by: of, cell: (r) => bytes(of(r)) });
const kind = (label) => size(label, (r) => r.kinds[label.toLowerCase()]);
const action = (cell) => ({ id: 'act', label: '', act: true, cell });

const vhostColumns = [
  {
    id: 'name', label: 'Name', by: (v) => v.name,
    cell: (v) => html`
      <span class="strong break">${v.name}</span> ${v.blocked && html`<${Badge} tone="bad">blocked<//>`} ${v.throttled && html`<${Badge} tone="warn">slowed<//>`}`,
  },
  {
    id: 'stored', label: 'Stored', by: (v) => v.stored_bytes,
    cell: (v) => (v.max_stored_bytes === null ? bytes(v.stored_bytes)
      : html`<${Used} label="Quota used" used=${v.stored_bytes} limit=${v.max_stored_bytes} alarm=${v.blocked} format=${bytes} />`),
  },
  ...['Queues', 'Streams', 'Delayed', 'Retained'].map(kind),
  {
    id: 'rate', label: 'Incoming', num: true, by: (v) => v.rate,
    cell: (v) => html`${rate(v.rate)}${v.max_publish_rate !== null && html`<span class="sub">limit ${rate(v.max_publish_rate)}</span>`}`,
  },
  action((v) => may.administer() && html`
    <button type="button" class="btn small" aria-label=${`Set quotas of ${v.name}`} onClick=${() => ask(Quotas, { vhost: v })}>Set quotas</button>`),
];

const holderHref = (h) => (h.kind === 'retained' ? href(['retained'], { vhost: h.vhost }) : (h.kind === 'delayed' ? exchangeHref : queueHref)(h.vhost, h.name));

const holderColumns = [
  { id: 'name', label: 'Name', by: (h) => h.name, cell: (h) => html`<a class="strong break" href=${holderHref(h)}>${h.name || 'Retained messages'}</a>` },
  { id: 'vhost', label: 'Virtual host', by: (h) => h.vhost, cell: (h) => html`<span class="clip">${h.vhost}</span>` },
  { id: 'kind', label: 'Kind', by: (h) => h.kind, cell: (h) => (h.kind === 'delayed' ? 'delayed exchange' : h.kind) },
  { id: 'node', label: 'Leader', by: (h) => h.node, cell: (h) => h.kind !== 'retained' && h.node },
  size('Stored', (h) => h.stored_bytes),
  action((h) => h.kind === 'stream' && may.makePolicies() && html`
    <button type="button" class="btn small" aria-label=${`Limit size of ${h.name}`} onClick=${() => ask(StreamSize, { stream: h })}>Limit size</button>`),
];

const nodeColumns = [
  { id: 'name', label: 'Name', by: (n) => n.name, cell: (n) => html`<${NodeName} name=${n.name} />` },
  size('Total', (n) => n.used_bytes), ...['Messages', 'Streams', 'Transient', 'Definitions', 'History', 'Other'].map(kind),
  size('Outside', (n) => n.outside_bytes), size('In the bin', (n) => n.bin_bytes),
];

/** The page. */
export function Usage() {
  const poll = useDiskUse();
  const vhosts = usePoll('/vhosts?columns=name,message_stats.publish_details.rate').data || [];
  const rates = new Map(vhosts.map((v) => [v.name, rateOf(v.message_stats, 'publish') ?? 0]));
  const rows = (use) => use.vhosts.map((v) => ({ ...v, rate: rates.get(v.name) })).filter((v, i) => i < mostVhosts || v.rate > 0 || v.blocked);
  return html`
    <${Page} title="Usage" lead="Who fills the disks and who publishes. A quota holds back only its own virtual host.">
      <${FindingNotes} about=${(f) => pageOf(f) === 'usage'} />
      <${Loaded} poll=${poll}>${(use) => html`
        ${use.missing_nodes.length > 0 && html`<${Note} tone="warn" title=${`These figures lack ${use.missing_nodes.join(', ')}`} />`}
        <${Card} title="Virtual hosts" lead="Largest first. Replicas are not counted." flush>
          <${SmallTable} label="tenants" columns=${vhostColumns} rows=${rows(use)} keyOf=${(v) => v.name} stacks />
        <//>
        <${Card} title="Largest queues, streams and exchanges" flush>
          <${SmallTable} label="largest" columns=${holderColumns} rows=${use.largest} keyOf=${(h) => `${h.vhost} ${h.kind} ${h.node} ${h.name}`} stacks
            empty=${html`<${Empty} title="No messages are stored" />`} />
        <//>
        ${use.nodes.length > 0 && html`
          <${Card} title="Files on each node" flush
            lead="With replicas, and space that is reserved or yet to be compacted. Outside is the rest of the volume. What is in the bin is part of the other columns.">
            <${SmallTable} label="files" columns=${nodeColumns} rows=${use.nodes} keyOf=${(n) => n.name} stacks />
          <//>`}`}<//>
    <//>`;
}

const faultOf = (text) => (Number(text) >= 0 && Number.isFinite(Number(text)) ? '' : 'Enter a number from 0');
const cancel = (done) => html`<button type="button" class="btn" onClick=${() => done(false)}>Cancel</button>`;

/**
 * The state of one quota's field. A limit's value is its version, and a negative value means no limit.
 * @param {string} vhost @param {Record<string, number>} limits @param {string} name @param {number} unit of the field
 */
function useQuota(vhost, limits, name, unit) {
  const present = name in limits ? { value: limits[name], version: String(limits[name]) } : undefined;
  const textOf = (limit) => (limit?.value >= 0 ? String(Number((limit.value / unit).toPrecision(7))) : '');
  const edit = useEdit(name, present, (limit) => ({ text: textOf(limit) }));
  const { text } = edit.values;
  const edited = text.trim() !== textOf(edit.base);
  const save = async () => {
    if (!edited) return;
    const path = at('vhost-limits', vhost, name);
    await (text.trim() === '' ? edit.save(path, undefined, 'DELETE') : edit.save(path, { value: Math.ceil(Number(text) * unit) }));
  };
  return { edit, edited, save, textOf, field: { value: text, set: edit.on('text'), fault: faultOf(text) } };
}

function Quotas({ vhost: v, done }) {
  const poll = usePoll(at('vhost-limits', v.name));
  return html`
    <${Dialog} title=${`Quotas of “${v.name}”`} done=${done}>
      <${Loaded} poll=${poll}>${(list) => html`<${QuotaForm} vhost=${v} limits=${list[0]?.value ?? {}} done=${done} />`}<//>
    <//>`;
}

function QuotaForm({ vhost: v, limits, done }) {
  const stored = useQuota(v.name, limits, 'max-stored-bytes', mebibyte);
  const incoming = useQuota(v.name, limits, 'max-publish-rate', 1);
  const send = async () => {
    await stored.save();
    await incoming.save().catch((error) => {
      if (stored.edited) error.advice = 'The stored size has been saved, but the rate has not.';
      throw error;
    });
    done(true);
    say(`Quotas of “${v.name}” saved`);
  };
  return html`
    <${Form} send=${send} button="Save quotas" extra=${cancel(done)} cols=${false} disabled=${Boolean(stored.field.fault || incoming.field.fault)}>
      <${Field} label="Stored size in MiB" ...${stored.field} inputmode="decimal"
        hint=${`Publishers are blocked at this size. Now ${bytes(v.stored_bytes)}. Empty means no limit.`} />
      <${Conflict} edit=${stored.edit} format=${(value) => `${stored.textOf({ value })} MiB`} />
      <${Field} label="Messages a second" ...${incoming.field} inputmode="numeric"
        hint=${`Publishers are slowed to this rate. Now ${rate(v.rate)}. Empty means no limit.`} />
      <${Conflict} edit=${incoming.edit} />
    <//>`;
}

// lossAt estimates what a limit in bytes deletes from a stream, whose newest message always stays.
function lossAt(limit, stream) {
  if (!stream || !(limit > 0)) return 'The oldest messages are deleted, read or not';
  const lost = Math.min(Math.ceil(stream.messages * (1 - limit / stream.message_bytes)), stream.messages - 1);
  return lost > 0 ? `About ${count(lost)} of ${plural(stream.messages, 'message')} will be deleted, read or not` : 'No message is deleted until the stream grows';
}

// StreamSize sets a policy, because changed arguments would fail the clients that declare the stream. Only one policy
// applies to a stream, so the new one takes over the keys of the current one.
function StreamSize({ stream: s, done }) {
  const [f, on] = useForm({ size: '' });
  const extent = usePoll(`${at('queues', s.vhost, s.name)}?columns=messages,message_bytes`).data;
  const name = `size of ${s.name}`;
  const send = async () => {
    const { policy } = await get(`${at('queues', s.vhost, s.name)}?columns=policy`);
    const current = policy ? await get(at('policies', s.vhost, policy)) : { priority: 0, definition: {} };
    await put(at('policies', s.vhost, name), {
      pattern: `^${s.name.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&')}$`, 'apply-to': 'streams', priority: current.priority + 1,
      definition: { ...current.definition, 'max-length-bytes': Math.ceil(Number(f.size) * mebibyte) },
    });
    done(true);
    say(`Policy “${name}” set`);
    refresh();
  };
  return html`
    <${Dialog} title=${`Limit the size of “${s.name}”`} done=${done}>
      <${Form} send=${send} button="Delete what is older" danger extra=${cancel(done)} cols=${false} disabled=${!(Number(f.size) > 0)}>
        <${Field} label="Size in MiB" value=${f.size} set=${on('size')} required inputmode="decimal" fault=${faultOf(f.size)}
          hint=${`Now ${bytes(s.stored_bytes)}. This sets the policy “${name}”.`} />
        <${Note} tone="warn" title=${lossAt(Number(f.size) * mebibyte, extent)}>
          The estimate assumes messages of equal size. The newest stay, unless the disk has no room at all to rewrite them.
        <//>
      <//>
    <//>`;
}
