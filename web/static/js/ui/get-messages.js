/** Gets messages from a queue like a client. The ack mode decides whether they are requeued or removed. */
import { html, useState } from '../core/dom.js';
import { at, post, query } from '../core/api.js';
import { useKept } from '../core/kept.js';
import { refresh } from '../core/poll.js';
import { count, plural } from '../core/format.js';
import { Form, Field, Select, useForm } from './forms.js';
import { confirm } from './dialog.js';
import { saveMessages } from './save-file.js';
import { Message } from './message.js';
import { Note } from './parts.js';

const modes = [
  ['ack_requeue_true', 'Nack and requeue'],
  ['ack_requeue_false', 'Ack and remove'],
  ['reject_requeue_true', 'Reject and requeue'],
  ['reject_requeue_false', 'Reject and remove (dead-letters if configured)'],
];
const gone = (mode) => mode === 'ack_requeue_false' || mode === 'reject_requeue_false';
const leaves = 'The messages are removed from the queue. Rejected ones go to its dead-letter exchange, if it has one.';
const stays = 'The messages go back to the queue marked as redelivered, which can count towards a delivery limit. “Browse messages” changes nothing.';

/** The removed messages that this page has the only copy of. The browser asks before it closes the page. */
const unsaved = new Set();
const warn = (e) => e.preventDefault();

function markSaved(messages, saved) {
  for (const m of messages) {
    if (saved) unsaved.delete(m);
    else unsaved.add(m);
  }
  if (unsaved.size > 0) window.addEventListener('beforeunload', warn);
  else window.removeEventListener('beforeunload', warn);
}

/** @param {{queue: string, messages: Record<string, any>[], forget: () => void}} props */
function Removed({ queue, messages, forget }) {
  const whole = messages.filter((m) => m.exact);
  const save = () => {
    saveMessages(queue, whole.map((m) => m.exact));
    markSaved(whole, true);
  };
  const drop = () => {
    markSaved(messages, true);
    forget();
  };
  const discard = () => (messages.some((m) => unsaved.has(m)) ? confirm({
    title: 'Discard the removed messages?', action: 'Discard messages', run: async () => drop(),
    lost: [`this page’s copy of ${plural(messages.length, 'message')}`],
  }) : drop());
  return html`
    <${Note} tone="warn" title=${`${plural(messages.length, 'message')} removed from the queue`}>
      This page keeps what you have removed until you reload or close it. “amqpd publish --json” reads a download.
      ${whole.length < messages.length && ` A download lacks ${count(messages.length - whole.length)}, which the node did not send whole.`}
    <//>
    <div class="row">
      <button type="button" class="btn small" disabled=${whole.length === 0} onClick=${save}>Download removed messages</button>
      <button type="button" class="btn small danger" onClick=${discard}>Discard removed messages</button>
    </div>
    <${Messages} messages=${messages} />`;
}

const Messages = ({ messages }) => messages.map((m, i) => html`
  <${Message} key=${i} message=${m} number=${`${i + 1} of ${messages.length}`} />`);

/** @param {{vhost: string, queue: string}} props */
export function GetMessages({ vhost, queue }) {
  const [f, on] = useForm({ mode: 'ack_requeue_true', encoding: 'auto', count: '1' });
  const [got, setGot] = useState(null);
  const [requeued, setRequeued] = useState([]);
  const [removed, setRemoved] = useKept(['removed', vhost, queue], () => []);
  const send = async () => {
    const removes = gone(f.mode);
    const body = { count: Number(f.count), ackmode: f.mode, encoding: f.encoding, truncate: 50000 };
    const messages = await post(at('queues', vhost, queue, 'get') + query({ exact: removes || undefined }), body);
    setGot(messages);
    if (removes) {
      markSaved(messages, false);
      setRemoved((old) => [...old, ...messages]);
    }
    setRequeued(removes ? [] : messages);
    refresh();
  };
  return html`
    <${Form} send=${send} button="Get messages" label="Get messages" danger=${gone(f.mode)}>
      <${Select} label="Ack mode" value=${f.mode} set=${on('mode')} options=${modes} hint=${gone(f.mode) ? leaves : stays} />
      <${Select} label="Encoding" value=${f.encoding} set=${on('encoding')} options=${[['auto', 'Text if possible'], ['base64', 'Base64']]} />
      <${Field} label="Messages" type="number" min="1" value=${f.count} set=${on('count')} required />
    <//>
    <div aria-live="polite" class="stack">
      ${got && got.length === 0 && html`<${Note} title="No message was ready">Messages that are unacknowledged or delayed cannot be taken.<//>`}
      ${got?.length > 0 && html`<p class="muted">${plural(got[got.length - 1].message_count, 'ready message')} remained in the queue.</p>`}
      <${Messages} messages=${requeued} />
      ${removed.length > 0 && html`<${Removed} queue=${queue} messages=${removed} forget=${() => setRemoved(() => [])} />`}
    </div>`;
}
