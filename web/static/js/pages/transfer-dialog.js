/** The dialog to move, copy or redrive messages. The node runs the transfer, which continues after the page is closed. */
import { html, useState, useEffect, useLayoutEffect } from '../core/dom.js';
import { at, post } from '../core/api.js';
import { refresh } from '../core/poll.js';
import { count, plural } from '../core/format.js';
import { describe } from '../domain/search.js';
import { Dialog, confirm, say } from '../ui/dialog.js';
import { Form, Field, Select, Radios, useForm } from '../ui/forms.js';
import { Note, ErrorNote } from '../ui/parts.js';
import { useNames } from '../ui/choices.js';

const actions = [
  ['redrive', 'Redrive', 'Return dead-lettered messages to their source'],
  ['move', 'Move', 'Remove them and send them elsewhere'],
  ['copy', 'Copy', 'Keep them and send copies elsewhere'],
];
const returns = [
  ['queue', 'Source queue', 'Only the queue that gave the message up gets it'],
  ['exchange', 'Original exchange', 'Republished as it reached that queue: every bound queue gets it again'],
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
  if (f.which === 'found') b.filter = { ...filter, ...(filter.header && { header: [filter.header].flat() }) };
  if (Number(f.rate) > 0) b.rate = Number(f.rate);
  if (Number(f.limit) > 0) b.limit = Number(f.limit);
  return b;
}

const participles = { redrive: 'redriven', move: 'moved', copy: 'copied' };

const typing = 350; // ms after the last keystroke before the preview is requested
const named = 5; // destinations that the dialog lists

/** @param {Record<string, any>} transfer */
const withoutDestination = ({ destination: _, ...request }) => request;

/**
 * Returns the broker's preview of a transfer, or neither data nor an error while the preview is being made.
 * @param {string} path of the preview
 * @param {Record<string, any>} request the transfer
 * @param {boolean} complete false while the form has no destination; the messages are then only counted
 */
function usePreview(path, request, complete) {
  const key = JSON.stringify([{ ...request, rate: undefined }, complete]);
  const [state, set] = useState({ key: '', data: null, error: null });
  useEffect(() => {
    const abort = new AbortController();
    const ask = (what) => post(path, what, { signal: abort.signal });
    const load = async () => {
      if (!complete) return ask(withoutDestination(request));
      try {
        return await ask(request);
      } catch (error) {
        if (error.name === 'AbortError' || !request.destination) throw error;
        return ask(withoutDestination(request)); // the name may be half typed; starting the transfer reports the error
      }
    };
    const timer = setTimeout(() => load().then(
      (data) => set({ key, data, error: null }),
      (error) => { if (error.name !== 'AbortError') set({ key, data: null, error }); },
    ), state.key ? typing : 0);
    return () => { clearTimeout(timer); abort.abort(); };
  }, [key]);
  return state.key === key ? state : { data: null, error: null };
}

/**
 * Shows how many messages a transfer takes, where they go, and what could drop them there.
 * @param {{action: string, preview: {data: ?Record<string, any>, error: ?Error}}} props
 */
function Outcome({ action, preview: { data, error } }) {
  const least = data?.unexamined > 0 ? 'At least ' : '';
  const amount = data && `${least}${plural(data.messages, 'message')} will be ${participles[action]}`;
  const shown = data?.destinations.slice(0, named) ?? [];
  const others = (data?.destination_count ?? 0) - shown.length;
  return html`
    <div class="wide stack" aria-live="polite">
      ${error && html`<${ErrorNote} error=${error} />`}
      <${Note} title=${amount || (!error && 'Counting the messages …')}>
        ${shown.length > 0 && html`
          <ul aria-label="Destinations">
            ${shown.map((d) => html`
              <li class="break">${count(d.messages)} to ${d.kind === 'exchange' && 'the exchange '}“${d.name}”</li>`)}
            ${others > 0 && html`<li>and to ${plural(others, 'more queue')}</li>`}
          </ul>`}
        ${data?.notes.map((note) => html`<p>${note}</p>`)}
        <p>${promise[action] || promise.move}</p>
      <//>
      ${data?.warnings.length > 0 && html`
        <${Note} tone="warn" title="Messages can be lost">${data.warnings.map((w) => html`<p>${w}</p>`)}<//>`}
    </div>`;
}

/**
 * @param {{vhost: string, queue: string, action: string, filter: Record<string,*>, done: Function}} props
 * filter is the search on the page, or the positions of its checked rows
 */
export function TransferDialog({ vhost, queue, action, filter, done }) {
  const words = describe(filter);
  const [f, on] = useForm({ action, which: words ? 'found' : 'all', kind: 'queue', to: '', key: '', redriveTo: 'queue', rate: '', limit: '' });
  const [more, setMore] = useState(false);
  useLayoutEffect(() => { // the new fields replace the button that had the focus
    if (more) document.getElementsByName('transfer-limit')[0].focus();
  }, [more]);
  const names = useNames(f.kind === 'queue' ? 'queues' : 'exchanges', vhost);
  const cancel = html`<button type="button" class="btn" onClick=${() => done(false)}>Cancel</button>`;
  const request = body(f, filter);
  const previewPath = at('preview', 'queues', vhost, queue, 'transfers');
  const preview = usePreview(previewPath, request, f.action === 'redrive' || f.to !== '');
  const send = async () => {
    const run = () => post(at('queues', vhost, queue, 'transfers'), request);
    const lost = (await post(previewPath, request)).warnings; // asked anew, because the dialog may have been open for long
    if (lost.length === 0) await run();
    else if (!await confirm({ title: 'Transfer the messages anyway?', lost, action: 'Transfer anyway', run })) return;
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
          <${Field} label="Maximum count" name="transfer-limit" type="number" min="1" value=${f.limit} set=${on('limit')} placeholder="All" hint="messages" />
          <${Field} label="Maximum rate" type="number" min="1" value=${f.rate} set=${on('rate')} placeholder="Unlimited" hint="messages per second" />`
    : html`<p class="wide"><button type="button" class="btn quiet small edge" onClick=${() => setMore(true)}>Limit count or rate</button></p>`}
        <${Outcome} action=${f.action} preview=${preview} />
      <//>
    <//>`;
}
