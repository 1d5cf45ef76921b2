/** A form that publishes one message. */
import { html, useState } from '../core/dom.js';
import { at, post, exchangeName } from '../core/api.js';
import { refresh } from '../core/poll.js';
import { Form, Field, Select, useForm } from './forms.js';
import { ArgumentsEditor, toObject, toRows } from './arguments.js';
import { Note } from './parts.js';

const names = ['content_type', 'content_encoding', 'correlation_id', 'reply_to', 'expiration', 'message_id', 'type', 'user_id', 'app_id'];
const texts = names.map((name) => ({ name, label: name.replaceAll('_', ' '), type: 'text', doc: '' }));
const numbers = ['priority', 'timestamp'].map((name) => ({ name, label: name, type: 'number', doc: '' }));

const Result = ({ routed }) => (routed
  ? html`<${Note} tone="ok" title="Message published">The exchange has found a destination for it.<//>`
  : html`
    <${Note} tone="warn" title="Message published, but not routed">
      The exchange has found no queue for it, so it was dropped. The Topology page shows where a key is routed.
    <//>`);

const isHistory = (name) => /^x-(death|(first|last)-death-.*|delivery-count|acquired-count)$/.test(name);

/**
 * Returns what the form begins with for a copy of a message. A dead letter is addressed as a redrive would address it.
 * The editor cannot show tables, lists or very large integers, so such headers are kept as they are.
 * @param {object} m a message from browse
 */
function draftOf(m) {
  const { headers = {}, delivery_mode: mode, ...properties } = Array.isArray(m.properties) ? {} : m.properties;
  const deaths = Array.isArray(headers['x-death']) ? headers['x-death'] : [];
  const death = deaths.find((d) => d?.reason !== 'expired') ?? deaths[0];
  const own = Object.entries(headers).filter(([name]) => !isHistory(name));
  return {
    fields: {
      exchange: exchangeName(death?.exchange ?? m.exchange), key: death?.['routing-keys']?.[0] ?? m.routing_key,
      mode: mode === 2 ? '2' : '1', payload: m.payload, encoding: m.payload_encoding,
    },
    headers: toRows(Object.fromEntries(own.filter(([, v]) => typeof v !== 'object'))),
    kept: Object.fromEntries(own.filter(([, v]) => typeof v === 'object')),
    properties: toRows(properties),
  };
}

/**
 * @param {{vhost: string, exchange: string, queue?: string, original?: object}} props with a queue, the message is sent
 * to it through the default exchange; with an original, the form begins as a copy of that message
 */
export function Publish({ vhost, exchange, queue, original }) {
  const [draft] = useState(() => original && draftOf(original));
  const [f, on] = useForm(draft?.fields ?? { key: queue || '', mode: '2', payload: '', encoding: 'string' });
  const [headers, setHeaders] = useState(draft?.headers ?? []);
  const [properties, setProperties] = useState(draft?.properties ?? []);
  const kept = Object.keys(draft?.kept ?? {});
  const [result, setResult] = useState(null);
  const send = async () => {
    setResult(null);
    const all = headers.length + kept.length > 0 ? { ...draft?.kept, ...toObject(headers) } : undefined;
    const props = { ...toObject(properties), delivery_mode: Number(f.mode), headers: all };
    const path = at('exchanges', vhost, exchangeName(f.exchange ?? exchange), 'publish');
    const answer = await post(path, { properties: props, routing_key: f.key, payload: f.payload, payload_encoding: f.encoding });
    setResult(answer.routed);
    refresh();
  };
  return html`
    <${Form} send=${send} button="Publish message" label="Publish message">
      ${original && html`<${Field} label="Exchange" value=${f.exchange} set=${on('exchange')} required />`}
      ${queue === undefined && html`<${Field} label="Routing key" value=${f.key} set=${on('key')} />`}
      <${Select} label="Delivery mode" value=${f.mode} set=${on('mode')} options=${[['2', '2 – persistent'], ['1', '1 – not persistent']]} />
      <${Select} label="Payload encoding" value=${f.encoding} set=${on('encoding')} options=${[['string', 'Text'], ['base64', 'Base64']]} />
      <${ArgumentsEditor} label="Headers" rows=${headers} set=${setHeaders} />
      ${kept.length > 0 && html`<p class="wide muted small break">These headers are copied too: ${kept.join(', ')}</p>`}
      <${ArgumentsEditor} label="Properties" rows=${properties} set=${setProperties} offers=${[...texts, ...numbers]} />
      <${Field} label="Payload" type="textarea" value=${f.payload} set=${on('payload')} wide />
      ${result !== null && html`<div class="wide"><${Result} routed=${result} /></div>`}
    <//>`;
}
