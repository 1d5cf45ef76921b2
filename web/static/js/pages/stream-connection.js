/** The publishers and subscriptions of a connection that uses the stream protocol. */
import { html } from '../core/dom.js';
import { at } from '../core/api.js';
import { usePoll } from '../core/poll.js';
import { queueHref } from '../core/router.js';
import { count } from '../core/format.js';
import { Empty, Fold, Loaded, State } from '../ui/parts.js';
import { SmallTable } from '../ui/table.js';

const number = (id, label) => ({ id, label, num: true, by: (row) => row[id], cell: (row) => count(row[id]) });
const stream = {
  id: 'stream', label: 'Stream', by: (row) => row.queue.name,
  cell: ({ queue: q }) => html`<a class="strong clip" href=${queueHref(q.vhost, q.name)}>${q.name}</a>`,
};

const publishers = [
  stream, number('publisher_id', 'ID'), { id: 'name', label: 'Producer name', by: (p) => p.reference, cell: (p) => p.reference },
  number('published', 'Published'), number('confirmed', 'Confirmed'), number('errored', 'Failed'),
];
const subscriptions = [
  stream, number('subscription_id', 'ID'), { id: 'active', label: 'Activity', cell: (c) => html`<${State} state=${c.activity_status} />` },
  number('consumed', 'Consumed'), number('offset', 'Offset'), number('offset_lag', 'Lag in messages'), number('credits', 'Credits'),
];

function List({ connection: c, path, title, columns }) {
  const poll = usePoll(at('stream', 'connections', c.vhost, c.name, path));
  return html`
    <${Fold} id=${`connection.${path}`} title=${title} count=${poll.data?.length} flush>
      <${Loaded} poll=${poll}>${(rows) => html`
        <${SmallTable} label=${title} columns=${columns} rows=${rows} keyOf=${(row) => String(row[columns[1].id])} stacks
          empty=${html`<${Empty} icon="connections" title=${`No ${title.toLowerCase()}`} />`} />`}<//>
    <//>`;
}

/** @param {{connection: Record<string, any>}} props */
export const StreamClients = ({ connection }) => html`
  <${List} connection=${connection} path="publishers" title="Publishers" columns=${publishers} />
  <${List} connection=${connection} path="consumers" title="Subscriptions" columns=${subscriptions} />`;
