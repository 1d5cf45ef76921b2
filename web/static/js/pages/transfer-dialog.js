/** The dialog to move, copy or redrive messages. The node runs the transfer, which continues after the page is closed. */
import { html, useState } from '../core/dom.js';
import { at, post } from '../core/api.js';
import { usePoll, refresh } from '../core/poll.js';
import { count, plural } from '../core/format.js';
import { describe } from '../domain/search.js';
import { Dialog, say } from '../ui/dialog.js';
import { Form, Field, Select, Radios, useForm } from '../ui/forms.js';
import { Note } from '../ui/parts.js';
import { useNames } from '../ui/choices.js';

const actions = [
  ['redrive', 'Redrive', 'Return dead-lettered messages to their source'],
  ['move', 'Move', 'Remove them and send them elsewhere'],
  ['copy', 'Copy', 'Keep them and send copies elsewhere'],
];
const returns = [
  ['queue', 'Source queue', 'Only the queue that first dead-lettered the message gets it'],
  ['exchange', 'Original exchange', 'Republished as at first: every bound queue gets the message again'],
];
const all = ['all', 'All messages in the queue'];
const promise = {
  copy: 'Nothing leaves the queue.',
  move: 'Each message leaves the queue only after its destination has confirmed it: a crash may duplicate a message, but loses no persistent one in a durable queue.',
};
const begins = { redrive: 'Start redrive', move: 'Start move', copy: 'Start copy' };

// body converts the form to the API's request.
function body(f, filter) {
  const b = { action: f.action };
  if (f.action === 'redrive') b.redrive_to = f.redriveTo;
  else b.destination = f.kind === 'queue' ? { queue: f.to } : { exchange: f.to, ...(f.key !== '' && { routing_key: f.key }) };
  if (f.which === 'found') b.filter = { ...filter, ...(filter.header && { header: [filter.header] }) };
  if (Number(f.rate) > 0) b.rate = Number(f.rate);
  if (Number(f.limit) > 0) b.limit = Number(f.limit);
  return b;
}

const participles = { redrive: 'redriven', move: 'moved', copy: 'copied' };

// amount says how many messages the transfer will take. A search that has not reached the end gives a range.
function amount(f, ready, matches) {
  const most = Math.min(ready, Number(f.limit) > 0 ? Number(f.limit) : ready);
  const least = f.which === 'found' ? Math.min(most, matches.ready) : most;
  const exact = least === most || matches.all;
  return `${exact ? plural(least, 'message') : `Between ${count(least)} and ${plural(most, 'message')}`} will be ${participles[f.action]}`;
}

/**
 * @param {{vhost: string, queue: string, action: string, filter: Record<string,string>, matches: {ready: number, all: boolean}, done: Function}} props
 * filter is the search on the page; matches is how many ready messages it has found, and whether those are all
 */
export function TransferDialog({ vhost, queue, action, filter, matches, done }) {
  const ready = usePoll(`${at('queues', vhost, queue)}?columns=messages_ready`).data?.messages_ready;
  const words = describe(filter);
  const [f, on] = useForm({ action, which: words ? 'found' : 'all', kind: 'queue', to: '', key: '', redriveTo: 'queue', rate: '', limit: '' });
  const [more, setMore] = useState(false);
  const names = useNames(f.kind === 'queue' ? 'queues' : 'exchanges', vhost);
  const cancel = html`<button type="button" class="btn" onClick=${() => done(false)}>Cancel</button>`;
  const send = async () => {
    await post(at('queues', vhost, queue, 'transfers'), body(f, filter));
    done(true);
    say('Transfer started', 'The page shows its progress.');
    refresh();
  };
  return html`
    <${Dialog} title=${`Transfer messages from “${queue}”`} wide done=${done}>
      <${Form} send=${send} button=${begins[f.action]} label="Transfer" extra=${cancel}>
        <${Radios} label="Action" value=${f.action} set=${on('action')} options=${actions} cards />
        ${f.action === 'redrive' ? html`<${Radios} label="Destination" value=${f.redriveTo} set=${on('redriveTo')} cards options=${returns} />` : html`
          <${Select} label="Destination" value=${f.kind} set=${on('kind')} options=${[['queue', 'A queue'], ['exchange', 'An exchange']]} />
          <${Field} label=${f.kind === 'queue' ? 'Destination queue' : 'Destination exchange'} value=${f.to} set=${on('to')} required
            list=${names.filter((n) => n !== queue)} />
          ${f.kind === 'exchange' && html`<${Field} label="Routing key" value=${f.key} set=${on('key')} placeholder="Unchanged" />`}`}
        ${words && html`
          <${Radios} label="Which messages" value=${f.which} set=${on('which')} options=${[['found', `Those ${words}`], all]} />`}
        ${more ? html`
          <${Field} label="Maximum count" type="number" min="1" value=${f.limit} set=${on('limit')} placeholder="All" hint="messages" />
          <${Field} label="Maximum rate" type="number" min="1" value=${f.rate} set=${on('rate')} placeholder="Unlimited" hint="messages per second" />`
    : html`<p class="wide"><button type="button" class="btn quiet small edge" onClick=${() => setMore(true)}>Limit count or rate</button></p>`}
        <div class="wide"><${Note} title=${ready !== undefined && amount(f, ready, matches)}>
          ${promise[f.action] || promise.move} A message that cannot be transferred stays in the queue and is counted as failed.<//></div>
      <//>
    <//>`;
}
