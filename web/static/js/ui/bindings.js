/** Bindings of an exchange or a queue: lists with Unbind, and a form to bind. */
import { html, useState } from '../core/dom.js';
import { at, get, post, exchangeName } from '../core/api.js';
import { del } from '../core/deletion.js';
import { may } from '../core/session.js';
import { refresh } from '../core/poll.js';
import { exchangeHref, queueHref } from '../core/router.js';
import { exchangeLabel } from '../core/format.js';
import { SmallTable } from './table.js';
import { Badge, Empty } from './parts.js';
import { Form, Field, Select, useForm } from './forms.js';
import { ArgumentsEditor, toObject } from './arguments.js';
import { attempt, say, useOneAtATime } from './dialog.js';
import { confirmChange, previewOf } from './change-preview.js';
import { useNames } from './choices.js';

const unnamed = html`<span class="muted">(AMQP default)</span>`;
const source = (b) => (b.source === '' ? unnamed : html`<a class="clip wrapped" href=${exchangeHref(b.vhost, b.source)}>${b.source}</a>`);
const hrefOf = { queue: queueHref, exchange: exchangeHref };
const target = (b) => html`<a class="clip wrapped" href=${hrefOf[b.destination_type](b.vhost, b.destination)}>${b.destination}</a>`;

// path returns the path of a binding, in which properties_key is encoded once more (management-api §10). Dots are escaped too,
// because a browser removes the segments . and .. from a path.
const path = (b) => at('bindings', b.vhost, 'e', exchangeName(b.source), b.destination_type === 'queue' ? 'q' : 'e', b.destination,
  b.properties_key.replaceAll('.', '%2E'));

const remains = (b) => `Messages ${b.routing_key ? `with the routing key “${b.routing_key}” ` : ''}no longer go `
  + `from “${exchangeLabel(b.source)}” to the ${b.destination_type} “${b.destination}” by this binding`;

/**
 * Reports whether a binding is the only one of a queue that is meant to last. Such a queue then looks healthy, and gets nothing.
 * @param {Record<string, any>} b
 */
async function isLastOfDurableQueue(b) {
  if (b.destination_type !== 'queue') return false;
  const queue = at('queues', b.vhost, b.destination);
  const [q, bindings] = await Promise.all([get(`${queue}?columns=durable,exclusive`), get(`${queue}/bindings?columns=source`)]);
  return q.durable && !q.exclusive && bindings.filter((other) => other.source !== '').length === 1;
}

async function unbind(b) {
  const deletion = { path: `${path(b)}/deletion` };
  const [preview, isLast] = await Promise.all([previewOf(deletion), isLastOfDurableQueue(b)]);
  return confirmChange(deletion, preview, {
    title: 'Unbind?', action: 'Unbind', isKept: true,
    notice: isLast ? `This is the last binding of the durable queue “${b.destination}”, which will get only the messages that are sent to it by name.` : undefined,
    lost: [remains(b)],
    run: () => del(path(b)), said: 'Binding removed', next: refresh,
  });
}

function Unbind({ binding: b }) {
  const begin = useOneAtATime(() => attempt(() => unbind(b)));
  return html`
    <button type="button" class="btn danger small" onClick=${begin} aria-label=${`Unbind ${b.source} ${b.routing_key}`}>Unbind</button>`;
}

const unmatchedHint = 'No message has matched this key since the binding was added, or since the nodes started';

const routingKey = (b, unmatched) => html`
  <code class="clip wrapped">${b.routing_key}</code>
  ${unmatched.has(b.routing_key) && html` <${Badge} tone="warn" title=${unmatchedHint}>no match yet<//>`}`;

const columns = (show, unmatched) => [
  show === 'from' && { id: 'from', label: 'From', by: (b) => b.source, cell: source },
  show === 'to' && { id: 'to', label: 'To', by: (b) => b.destination, cell: target },
  show === 'to' && { id: 'kind', label: 'Kind', by: (b) => b.destination_type, cell: (b) => b.destination_type },
  { id: 'key', label: 'Routing key', by: (b) => b.routing_key, cell: (b) => routingKey(b, unmatched) },
  { id: 'arguments', label: 'Arguments', cell: (b) => Object.entries(b.arguments || {}).map(([k, v]) => html`<code>${k}: ${JSON.stringify(v)}</code> `) },
  may.operate() && { id: 'act', label: '', act: true, cell: (b) => b.source !== '' && html`<${Unbind} binding=${b} />` },
].filter(Boolean);

const unbound = html`<${Empty} icon="exchanges" title="No bindings">It gets only messages that are addressed to it by name.<//>`;

/** @param {{rows: Record<string, any>[], show: 'from'|'to', empty?: *, unmatched?: string[]}} props unmatched has keys to mark */
export const Bindings = ({ rows, show, empty = unbound, unmatched = [] }) => html`
  <${SmallTable} label=${show === 'from' ? 'Bindings to this' : 'Bindings from this'} rows=${rows}
    columns=${columns(show, new Set(unmatched))}
    keyOf=${(b) => JSON.stringify([b.source, b.destination_type, b.destination, b.properties_key])} empty=${empty} stacks />`;

/** Binds this queue to an exchange. @param {{vhost: string, queue: string}} props */
export function BindQueue({ vhost, queue }) {
  const [f, on, set] = useForm({ source: '', key: '' });
  const [rows, setRows] = useState([]);
  const names = useNames('exchanges', vhost);
  const send = async () => {
    await post(at('bindings', vhost, 'e', f.source, 'q', queue), { routing_key: f.key, arguments: toObject(rows) });
    set({ source: '', key: '' });
    setRows([]);
    say(`Bound to “${f.source}”`);
    refresh();
  };
  return html`
    <${Form} send=${send} button="Bind" label="Add binding to this queue">
      <${Field} label="From exchange" value=${f.source} set=${on('source')} required list=${names} />
      <${Field} label="Routing key" value=${f.key} set=${on('key')} />
      <${ArgumentsEditor} label="Binding arguments" rows=${rows} set=${setRows} />
    <//>`;
}

const hints = {
  topic: 'A pattern: * stands for one word, # for any number of words.', direct: 'Messages with exactly this key.',
  fanout: 'A fanout exchange ignores it.', headers: 'A headers exchange uses the arguments instead.',
};

/** Binds a queue or an exchange to this exchange. @param {{vhost: string, exchange: string, type: string}} props */
export function BindExchange({ vhost, exchange, type }) {
  const [f, on, set] = useForm({ kind: 'q', name: '', key: '' });
  const [rows, setRows] = useState([]);
  const queues = useNames('queues', vhost);
  const exchanges = useNames('exchanges', vhost);
  const send = async () => {
    await post(at('bindings', vhost, 'e', exchange, f.kind, f.name), { routing_key: f.key, arguments: toObject(rows) });
    set({ kind: f.kind, name: '', key: '' });
    setRows([]);
    say(`“${f.name}” is bound`);
    refresh();
  };
  return html`
    <${Form} send=${send} button="Bind" label="Add binding from this exchange">
      <${Select} label="To" value=${f.kind} set=${on('kind')} options=${[['q', 'Queue'], ['e', 'Exchange']]} />
      <${Field} label="Destination" value=${f.name} set=${on('name')} required list=${f.kind === 'q' ? queues : exchanges} />
      <${Field} label="Routing key" value=${f.key} set=${on('key')} hint=${hints[type]} />
      <${ArgumentsEditor} label="Binding arguments" rows=${rows} set=${setRows} offers=${[]} />
    <//>`;
}
