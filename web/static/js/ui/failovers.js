/** The nodes that went down or came back, and what that did to queues. */
import { html, useEffect } from '../core/dom.js';
import { usePoll } from '../core/poll.js';
import { time } from '../core/format.js';
import { Fold, State } from './parts.js';
import { SmallTable } from './table.js';
import { useFindings } from './findings.js';

// The cluster records only the changes of leaders. It has no record of an absence that it did not, or could not, declare.
const withoutDetail = (e) => (e.event === 'restarted'
  ? 'no failover: the node was back quickly, or there was no majority to declare it down; any queues that it led were unavailable meanwhile'
  : 'no leader changed');

/** @type {import('./table.js').Column[]} */
const columns = [
  { id: 'time', label: 'Time', cell: (e) => time(e.timestamp) },
  { id: 'node', label: 'Node', cell: (e) => html`<span class="strong clip">${e.node}</span>` },
  { id: 'event', label: 'Event', cell: (e) => html`<${State} state=${e.event} />` },
  { id: 'detail', label: 'Queues', cell: (e) => (e.detail || withoutDetail(e)).split('; ').map((part) => html`<div>${part}</div>`) },
];

/** The list, once it has a row. Reading it searches the audit trail, so it is fetched only when the nodes change. */
export function Failovers() {
  const cluster = useFindings().cluster.data;
  const poll = usePoll(cluster?.clustered ? '/cluster/timeline' : null, { once: true });
  useEffect(() => poll.again(), [String(cluster?.nodes.map((n) => [n.running, n.since, n.copies_in_sync === 0])), cluster?.queues_down]);
  const events = (poll.data?.events || []).map((e, i) => ({ ...e, id: String(i) }));
  return events.length > 0 && html`
    <${Fold} id="cluster.timeline" title="Failovers" count=${events.length} flush>
      <${SmallTable} label="Failovers" columns=${columns} rows=${events} keyOf=${(e) => e.id} stacks />
    <//>`;
}
