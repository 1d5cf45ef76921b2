/** A form that publishes one message. */
import { html, useState } from '../core/dom.js';
import { at, post, query, exchangeName } from '../core/api.js';
import { useKept } from '../core/kept.js';
import { refresh } from '../core/poll.js';
import { session } from '../core/session.js';
import { blankDraft, draftOf, edited, lineOf } from '../domain/exact.js';
import { Form, Field, Radios, Select } from './forms.js';
import { ArgumentsEditor } from './arguments.js';
import { Note } from './parts.js';

const names = ['content_type', 'content_encoding', 'correlation_id', 'reply_to', 'expiration', 'message_id', 'type', 'user_id', 'app_id'];
const texts = names.map((name) => ({ name, label: name.replaceAll('_', ' '), type: 'text', doc: '' }));
const numbers = ['priority', 'timestamp'].map((name) => ({ name, label: name, type: 'number', doc: '' }));
const modes = [['2', '2 – persistent'], ['1', '1 – not persistent']];

const quoted = (queues) => queues.map((name) => `“${name}”`).join(', ');
const otherKey = 'To publish it anyway, change or remove its deduplication key: the header x-deduplication-header, '
  + 'or the header or property that the queue’s settings name, such as message_id.';

/** @param {{answer: {routed: boolean, duplicate_in: string[], maybe_duplicate_in: string[]}}} props */
function Result({ answer }) {
  if (answer.duplicate_in.length > 0) {
    return html`
      <${Note} tone="warn" title="Message dropped as a duplicate">
        Its key is already known to ${quoted(answer.duplicate_in)}. Any other queue that it was routed to has got it. ${otherKey}
      <//>`;
  }
  if (answer.maybe_duplicate_in.length > 0) {
    return html`
      <${Note} tone="warn" title="Message confirmed, unless it is a duplicate">
        If its key is already known to ${quoted(answer.maybe_duplicate_in)}, it was dropped there. ${otherKey}
      <//>`;
  }
  return answer.routed
    ? html`<${Note} tone="ok" title="Message published">The exchange has found a destination for it.<//>`
    : html`
      <${Note} tone="warn" title="Message published, but not routed">
        The exchange has found no queue for it, so it was dropped. The Topology page shows where a key is routed.
      <//>`;
}

// ForeignUser offers a way on if the broker would refuse the property user_id.
function ForeignUser({ properties, set }) {
  const me = session();
  const row = properties.find((p) => p.name === 'user_id' && p.value !== '' && p.value !== me?.name);
  if (!row || !me || me.tags.includes('impersonator')) return null;
  const useMine = (e) => {
    e.currentTarget.form.querySelector('textarea').focus(); // this button is about to go
    set(properties.map((p) => (p === row ? { ...p, value: me.name, type: 'string' } : p)));
  };
  return html`
    <div class="wide">
      <${Note} tone="warn" title=${`The user_id is “${row.value}”`}
        action=${html`<button type="button" class="btn small" onClick=${useMine}>Use my name</button>`}>
        Only that user, or one with the tag “impersonator”, may publish it. Use your name, or remove the property.
      <//>
    </div>`;
}

// deathOf returns the death that a redrive would undo, if the message is a dead letter.
function deathOf(message) {
  const deaths = message?.properties?.headers?.['x-death'];
  return Array.isArray(deaths) ? deaths.find((d) => d?.reason !== 'expired') ?? deaths[0] : undefined;
}

/** Where the copy of a dead letter can go. @param {string} queue the one that gave the message up */
const returnsTo = (queue) => [
  ['queue', 'Source queue', `Only “${queue}” gets the copy, with that name as its routing key`],
  ['exchange', 'Original exchange', 'The copy keeps its routing key, and every queue that is bound with that key gets it'],
];

// onlyTo addresses a draft to one queue. The default exchange would take the keys in CC and BCC for the names of further queues.
const onlyTo = (queue, draft) => ({ ...draft, exchange: '', key: queue, headers: draft.headers.filter((h) => h.name !== 'CC' && h.name !== 'BCC') });

// copyOf returns the draft of a copy. A dead letter has the exchange and the key with which it had reached its source queue.
function copyOf(message) {
  const [draft, death] = [draftOf(message.exact), deathOf(message)];
  return { ...draft, exchange: exchangeName(death?.exchange ?? draft.exchange), key: death?.['routing-keys']?.[0] ?? draft.key };
}

/**
 * @param {{vhost: string, exchange?: string, queue?: string, original?: Record<string, any>}} props with a queue, the message is
 * sent to it through the default exchange; with an original from browse, the form begins as a copy of that message
 * in that queue
 */
export function Publish({ vhost, exchange = '', queue, original }) {
  const [draft, setDraft] = useKept(original ? null : ['draft', vhost, exchange, queue],
    () => (original ? copyOf(original) : blankDraft(exchange, queue ?? '')));
  const [firstMode] = useState(draft.mode);
  const [answer, setAnswer] = useState(null);
  const source = deathOf(original)?.queue;
  const [way, setWay] = useState(typeof source === 'string' ? 'queue' : 'exchange');
  const on = (name) => (value) => setDraft((old) => ({ ...old, [name]: value }));
  const type = (text) => setDraft((old) => ({ ...old, body: edited(old.body, text) }));
  const send = async () => {
    setAnswer(null);
    const addressed = way === 'queue' ? onlyTo(source, draft) : draft;
    const path = at('exchanges', vhost, exchangeName(addressed.exchange), 'messages');
    setAnswer(await post(path + query({ queue: source ?? queue }), new Blob([lineOf(addressed)])));
    refresh();
  };
  const isUsual = modes.some(([mode]) => mode === firstMode);
  return html`
    <${Form} send=${send} button="Publish message" label="Publish message">
      ${typeof source === 'string' && html`<${Radios} label="Send the copy to" value=${way} set=${setWay} options=${returnsTo(source)} cards />`}
      ${original && way === 'exchange' && html`<${Field} label="Exchange" value=${draft.exchange} set=${on('exchange')} required />`}
      ${(original || queue === undefined) && way === 'exchange' && html`<${Field} label="Routing key" value=${draft.key} set=${on('key')} />`}
      <${Select} label="Delivery mode" value=${draft.mode} set=${on('mode')}
        options=${isUsual ? modes : [...modes, [firstMode, 'Unchanged – not persistent']]} />
      <${Select} label="Payload encoding" value=${draft.encoding} set=${on('encoding')} options=${[['string', 'Text'], ['base64', 'Base64']]} />
      <${ArgumentsEditor} label="Headers" rows=${draft.headers} set=${on('headers')} exact />
      <${ArgumentsEditor} label="Properties" rows=${draft.properties} set=${on('properties')} offers=${[...texts, ...numbers]} exact />
      <${ForeignUser} properties=${draft.properties} set=${on('properties')} />
      <${Field} label="Payload" type="textarea" value=${draft.body.text} set=${type} wide
        hint=${draft.body.ends.some((end) => end !== '\n') && 'The line ends CR and CRLF are kept.'} />
      ${answer && html`<div class="wide"><${Result} answer=${answer} /></div>`}
    <//>`;
}
