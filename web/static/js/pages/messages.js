/** The Messages page: the search of all places, a list of queues to browse, and the running transfers. */
import { html } from '../core/dom.js';
import { at } from '../core/api.js';
import { messagesHref } from '../core/router.js';
import { bytes, count } from '../core/format.js';
import { filterOf } from '../domain/find.js';
import { Page, Empty } from '../ui/parts.js';
import { ServerList } from '../ui/list.js';
import { Transfers } from '../ui/transfers.js';
import { useScope } from '../ui/shell.js';
import { Finder } from './find.js';

const link = (q) => html`<a class="strong clip name wrapped" href=${messagesHref(q)}>${q.name}</a>`;

const columns = (several) => [
  { id: 'name', label: 'Queue', fixed: true, sort: 'name', cell: link },
  { id: 'vhost', label: 'Virtual host', on: several && 'wide', sort: 'vhost', cell: (q) => q.vhost },
  { id: 'type', label: 'Type', on: 'wide', sort: 'type', cell: (q) => q.type },
  { id: 'ready', label: 'Ready', on: true, num: true, sort: 'messages_ready', cell: (q) => count(q.messages_ready) },
  { id: 'unacked', label: 'Unacked', on: true, num: true, sort: 'messages_unacknowledged', cell: (q) => count(q.messages_unacknowledged) },
  { id: 'bytes', label: 'Body bytes', on: 'wide', num: true, sort: 'message_bytes', cell: (q) => bytes(q.message_bytes) },
  { id: 'consumers', label: 'Consumers', on: 'wide', num: true, sort: 'consumers', cell: (q) => count(q.consumers) },
];

const lead = 'Find out where a message is or how it has left, and replay or erase it. Or open a queue, to browse, move or redrive its messages.';

/** @param {{query: Record<string, string>}} props */
export function Messages({ query }) {
  const { vhost, several } = useScope();
  return html`
    <${Page} title="Messages" lead=${lead} actions=${html`<a class="btn" href="#/trace">Trace</a><a class="btn" href="#/retained">Retained messages</a>`}>
      <${Transfers} />
      <${Finder} q=${query} />
      ${Object.keys(filterOf(query)).length === 0 && html`
        <${ServerList} id="messages" noun="queues" path=${vhost ? at('queues', vhost) : '/queues'} columns=${columns(several)}
          keyOf=${(q) => `${q.vhost} ${q.name}`} first="messages_ready"
          empty=${html`<${Empty} icon="messages" title="No queues yet">Add a queue to browse its messages.<//>`} />`}
    <//>`;
}
