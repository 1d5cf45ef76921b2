/** The Messages page: a list of queues to browse, a search of them all for an ID, and the running transfers. */
import { html, useState, useEffect } from '../core/dom.js';
import { at, get, query } from '../core/api.js';
import { href, messagesHref } from '../core/router.js';
import { bytes, count, plural } from '../core/format.js';
import { isDown } from '../domain/queue-state.js';
import { Page, Badge, Empty, ErrorNote } from '../ui/parts.js';
import { ServerList } from '../ui/list.js';
import { Transfers } from '../ui/transfers.js';
import { useScope } from '../ui/shell.js';
import { Field } from '../ui/forms.js';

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

const lead = 'Browse and search a queue without consuming, and move, copy or redrive its messages. The longest queues come first.';

/** The page. */
export function Messages() {
  const { vhost, several } = useScope();
  return html`
    <${Page} title="Messages" lead=${lead} actions=${html`<a class="btn" href="#/trace">Trace</a><a class="btn" href="#/retained">Retained messages</a>`}>
      <${Transfers} />
      <${MessageFinder} vhost=${vhost} several=${several} />
      <${ServerList} id="messages" noun="queues" path=${vhost ? at('queues', vhost) : '/queues'} columns=${columns(several)}
        keyOf=${(q) => `${q.vhost} ${q.name}`} first="messages_ready"
        empty=${html`<${Empty} icon="messages" title="No queues yet">Add a queue to browse its messages.<//>`} />
    <//>`;
}

// filledQueues returns the queues that have messages, the shortest first, so that one backlog does not hold up the rest.
async function filledQueues(vhost, signal) {
  const all = await get(`${vhost ? at('queues', vhost) : '/queues'}?columns=name,vhost,type,state,messages`, { signal });
  return all.filter((q) => q.type !== 'stream' && (q.messages !== 0 || isDown(q))).sort((a, b) => (a.messages ?? 0) - (b.messages ?? 0));
}

async function holds(q, id, signal) {
  let page = { cursor: '', messages: [] };
  while (page.cursor !== null && page.messages.length === 0) {
    page = await get(at('queues', q.vhost, q.name, 'browse') + query({ message_id: id, limit: 1, truncate: 0, cursor: page.cursor }), { signal });
  }
  return page.messages.length > 0;
}

// search reports its state after each queue.
async function search({ vhost, id }, signal, report) {
  const s = { id, found: [], searched: 0, failed: 0, running: true };
  report({ ...s });
  for (const q of await filledQueues(vhost, signal)) {
    try {
      if (await holds(q, id, signal)) s.found.push(q);
      s.searched++;
    } catch {
      s.failed++;
    }
    if (signal.aborted) return;
    report({ ...s });
  }
  report({ ...s, running: false });
}

const summary = (s) => `Found in ${s.found.length} of ${plural(s.searched, 'queue')} with messages${s.running ? ' so far' : ''}. `
  + `${s.failed ? `${plural(s.failed, 'queue')} could not be read. ` : ''}Streams and delayed exchanges are not searched.`;

/** @param {{vhost: string, several: boolean}} props vhost is '' for all */
function MessageFinder({ vhost, several }) {
  const [id, setID] = useState('');
  const [wanted, want] = useState(null);
  const [state, set] = useState(null);
  useEffect(() => {
    const abort = new AbortController();
    if (wanted) search(wanted, abort.signal, set).catch((error) => abort.signal.aborted || set({ error }));
    return () => abort.abort();
  }, [wanted]);
  const submit = (e) => {
    e.preventDefault();
    want({ vhost, id });
  };
  return html`
    <section class="card finder" aria-label="Find a message">
      <form class="search start-at" onSubmit=${submit}>
        <${Field} label="Message ID" value=${id} set=${setID} />
        <button class="btn" disabled=${!id}>Search all queues</button>
        ${wanted && state?.running && html`<button type="button" class="btn quiet" onClick=${() => want(null)}>Stop</button>`}
      </form>
      ${state?.error && html`<div class="pad"><${ErrorNote} error=${state.error} /></div>`}
      ${state?.found && html`
        <div class="pad stack tight">
          <p class="muted" role="status">${summary(state)}</p>
          ${state.found.map((q) => html`
            <div><a class="strong break" href=${href(['messages', q.vhost, q.name], { id: state.id })}>${q.name}</a> ${several && html`<${Badge}>${q.vhost}<//>`}</div>`)}
        </div>`}
    </section>`;
}
