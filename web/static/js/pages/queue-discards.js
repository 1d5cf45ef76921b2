/** What a queue has discarded, by reason. */
import { html } from '../core/dom.js';
import { count } from '../core/format.js';
import { Card } from '../ui/parts.js';
import { SmallTable } from '../ui/table.js';
import { reasons, lacksExchangeFor } from '../domain/discards.js';

/** @param {{queue: *}} props */
export function Discards({ queue: q }) {
  const rows = Object.keys(reasons).filter((r) => q.discarded?.[r] > 0);
  const columns = [
    { id: 'reason', label: 'Reason', cell: (r) => reasons[r][0] },
    { id: 'all', label: 'Messages', num: true, cell: (r) => count(q.discarded[r]) },
    { id: 'kept', label: 'Dead-lettered', num: true, cell: (r) => count(q.discarded_dead_lettered[r]) },
    { id: 'remedy', label: 'Remedy', cell: (r) => html`<span class="wraps">${lacksExchangeFor(q, r) ? 'Declare the dead-letter exchange.' : reasons[r][1]}</span>` },
  ];
  return rows.length > 0 && html`
    <${Card} title="Discarded messages" lead="Counted since the queue started on its current node." flush>
      <${SmallTable} label="Discarded" columns=${columns} rows=${rows} keyOf=${(r) => r} stacks />
    <//>`;
}
