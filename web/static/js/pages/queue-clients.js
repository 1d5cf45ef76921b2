/** The connections that use a queue, by the names that their clients gave them. */
import { html } from '../core/dom.js';
import { connectionHref } from '../core/router.js';
import { count, rate } from '../core/format.js';
import { slowestFirst } from '../domain/ages.js';
import { Empty, State } from '../ui/parts.js';
import { SmallTable } from '../ui/table.js';

const most = 3; // connections named in a warning

const nameOf = (c) => c.user_provided_name || c.name;

/** The connections that have published to a queue, the fastest first. @param {object} q */
export const publishersOf = (q) => (q.connections || []).filter((c) => c.publishes).sort((a, b) => b.publish_rate - a.publish_rate);

const suspects = {
  holders: (q) => ['Held by', (q.connections || []).filter((c) => c.messages_unacknowledged > 0)],
  consumers: (q) => ['Consumed by', (q.connections || []).filter((c) => c.consumers > 0)],
  publishers: (q) => ['Published by', publishersOf(q)],
  slowest: (q) => ['Slowest:', slowestFirst(suspects.holders(q)[1]).slice(0, q.slow_consumers || 1)],
};

const figures = { holders: (c) => count(c.messages_unacknowledged), publishers: (c) => rate(c.publish_rate), slowest: (c) => rate(c.consume_rate) };

/** Links to the connections behind a problem. @param {{queue: object, problem: import('../domain/problems.js').Problem}} props */
export function Culprits({ queue, problem }) {
  const [words, all] = suspects[problem.blames]?.(queue) || ['', []];
  return all.length > 0 && html`
    <span class="culprits">${words} ${all.slice(0, most).map((c, i) => html`
      ${i > 0 && ', '}<a key=${c.name} href=${connectionHref(c.name)}>${nameOf(c)}</a>${figures[problem.blames] && ` (${figures[problem.blames](c)})`}`)}
      ${all.length > most && ` and ${count(all.length - most)} more`}</span>`;
}

const columns = [
  {
    id: 'name', label: 'Connection', by: nameOf,
    cell: (c) => html`<a class="strong clip" href=${connectionHref(c.name)}>${nameOf(c)}</a>${c.user_provided_name && html`<span class="sub">${c.name}</span>`}`,
  },
  { id: 'rate', label: 'Rate', num: true, by: (c) => c.publish_rate, cell: (c) => rate(c.publish_rate) },
  { id: 'user', label: 'Username', by: (c) => c.user, cell: (c) => c.user },
  { id: 'node', label: 'Node', by: (c) => c.node, cell: (c) => c.node },
  { id: 'state', label: 'State', by: (c) => c.state, cell: (c) => html`<${State} state=${c.state} />` },
];

/** @param {{queue: object}} props */
export const Publishers = ({ queue }) => html`
  <${SmallTable} label="Publishers" columns=${columns} rows=${publishersOf(queue)} keyOf=${(c) => c.name} stacks
    empty=${html`<${Empty} icon="connections" title="No publishers">No open connection that you may see has published to this queue.<//>`} />`;
