/** Gets messages from a queue like a client. The ack mode decides whether they are requeued or removed. */
import { html, useState } from '../core/dom.js';
import { at, post } from '../core/api.js';
import { refresh } from '../core/poll.js';
import { count } from '../core/format.js';
import { Form, Field, Select, useForm } from './forms.js';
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

/** @param {{vhost: string, queue: string}} props */
export function GetMessages({ vhost, queue }) {
  const [f, on] = useForm({ mode: 'ack_requeue_true', encoding: 'auto', count: '1' });
  const [got, setGot] = useState(null);
  const send = async () => {
    setGot(await post(at('queues', vhost, queue, 'get'), { count: Number(f.count), ackmode: f.mode, encoding: f.encoding, truncate: 50000 }));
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
      ${got?.length > 0 && html`<p class="muted">${count(got[got.length - 1].message_count)} ready messages remained in the queue.</p>`}
      ${got?.map((m, i) => html`<${Message} key=${i} message=${m} number=${`${i + 1} of ${got.length}`} />`)}
    </div>`;
}
