/** The removals that can be undone. */
import { html, useState } from '../core/dom.js';
import { bytes, count, plural, span, time } from '../core/format.js';
import { contentsOf, fatesOf, gapOf, nameOf, needsTarget, reasonOf, searchHref, targetOf, withoutAcked, withoutClientRoutine } from '../domain/bin.js';
import { Page, Badge, Card, Empty, Loaded, Note } from '../ui/parts.js';
import { SmallTable, nameCell } from '../ui/table.js';
import { Tick } from '../ui/forms.js';
import { useScope } from '../ui/shell.js';
import { useBin } from '../ui/bin.js';
import { forgetRemoval, showDefinitions, undoRemoval } from '../ui/bin-actions.js';

/** @typedef {import('../domain/bin.js').Removal} Removal */

/** @param {{removal: Removal}} props */
function Actions({ removal: r }) {
  const undone = withoutAcked(r);
  const isSearchable = r.messages > 0 && r.queue && r.reason !== 'changed' && !r.vhost_replaced;
  /** @param {string} label @param {Removal} subject @param {() => void} run */
  const button = (label, subject, run) => html`
    <button type="button" class="btn small" aria-label=${`${label}: ${contentsOf(subject)}`} onClick=${run}>${label}</button>`;
  return html`
    <div class="row own-line">
      ${!needsTarget(r) && (r.reason !== 'history' || undone.messages > 0) && button('Undo', undone, () => undoRemoval(r))}
      ${r.kind !== 'vhost' && undone.messages > 0 && button(`Undo to another ${targetOf(r)}`, undone, () => undoRemoval(r, true))}
      ${isSearchable && html`<a class="btn small" aria-label=${`Search: ${contentsOf(r)}`} href=${searchHref(r)}>Search</a>`}
      ${r.objects.length > 0 && button('Show', r, () => showDefinitions(r))}
      ${button('Forget', r, () => forgetRemoval(r))}
    </div>`;
}

const columns = [
  {
    id: 'name', label: 'Name', by: nameOf,
    cell: (r) => html`<span class="strong wraps removed">${nameOf(r)}</span><span class="sub">${r.id}</span>`,
  },
  {
    id: 'vhost', label: 'Virtual host', by: (r) => r.vhost,
    cell: (r) => html`${nameCell(r.vhost)} ${r.vhost_replaced && html`<${Badge} tone="warn">former<//>`}`,
  },
  {
    id: 'what', label: 'What', by: reasonOf,
    cell: (r) => html`
      ${reasonOf(r)} ${(r.incomplete || r.not_kept > 0) && html`<${Badge} tone="warn">partly kept<//>`}
      ${[r.user && `by ${r.by_client ? 'a client of ' : ''}${r.user}`, fatesOf(r), gapOf(r)].filter(Boolean).map((text) => html`<span class="sub wraps">${text}</span>`)}`,
  },
  {
    id: 'messages', label: 'Messages', num: true, by: (r) => r.messages,
    cell: (r) => r.reason !== 'changed' && html`${r.kind === 'directory' ? '' : count(r.messages)}<span class="sub">${bytes(r.bytes)}</span>`,
  },
  { id: 'at', label: 'Removed', by: (r) => Date.parse(r.at), cell: (r) => html`${time(r.at)}<span class="sub">kept until ${time(r.until)}</span>` },
  { id: 'act', label: '', act: true, cell: (r) => html`<${Actions} removal=${r} />` },
];

/** @param {{removals: Removal[]}} props */
function Removals({ removals }) {
  const [showsAll, setShowsAll] = useState(false);
  const unusual = withoutClientRoutine(removals);
  const folded = removals.length - unusual.length;
  return html`
    ${folded > 0 && html`
      <div class="tools"><${Tick} label=${`Show ${plural(folded, 'earlier change')} by clients`} value=${showsAll} set=${setShowsAll} /></div>`}
    <${SmallTable} label="removals" columns=${columns} rows=${showsAll ? removals : unusual} keyOf=${(r) => r.id} stacks
      empty=${html`<${Empty} icon="trash" title="The bin is empty">You see only the messages that you were allowed to read when they left.<//>`} />`;
}

const lead = 'What can be brought back: purged, deleted and dropped messages, and definitions that were deleted or overwritten. '
  + 'With bin-keeps=all, histories also have acknowledged messages, which only a search replays.';

/** The page. */
export function BinPage() {
  const poll = useBin({ vhost: useScope().vhost });
  return html`
    <${Page} title="Bin" lead=${lead}>
      <${Loaded} poll=${poll}>${(bin) => html`
        ${bin.missing && html`<${Note} tone="warn" title="Removals may be missing">${`There was no answer from ${bin.missing}. Each node keeps its own removals.`}<//>`}
        ${bin.keptFor === 0 && html`<${Note} tone="warn" title="The bin is off">The setting bin-time is 0.<//>`}
        <${Card} title="Removals" lead=${bin.keptFor > 0 && `Newest first. Each stays for ${span(bin.keptFor)}, unless the node needs the room.`} flush>
          <${Removals} removals=${bin.removals} />
        <//>`}<//>
    <//>`;
}
