/** The dialog of an action on many queues. It counts their messages, lists its steps, and then takes exactly those. */
import { html, cx, useState, useEffect, useRef } from '../core/dom.js';
import { at, get, request } from '../core/api.js';
import { refresh } from '../core/poll.js';
import { count, plural } from '../core/format.js';
import { isDots } from '../domain/names.js';
import { planColumns } from '../domain/bulk.js';
import { Badge, Loading, Note } from '../ui/parts.js';
import { Field, Form } from '../ui/forms.js';
import { Dialog, say } from '../ui/dialog.js';
import { BinOutlook, expected, watchBin } from '../ui/bin.js';

const parallel = 3; // requests; a browser has six connections to a host
const largeLoss = 1000; // messages, above which the user must type a word

const pathOf = (q) => at('queues', q.vhost, q.name);
const why = (error) => (error.reason && error.status !== 0 ? `${error.message} (${error.reason}).` : `${error.message}.`);

// mapWhile maps the items, a few at a time, for as long as wanted() holds.
async function mapWhile(items, wanted, f) {
  const results = [];
  const todo = items.entries();
  const work = async () => {
    for (const [i, item] of todo) {
      if (wanted()) results[i] = await f(item);
    }
  };
  await Promise.all(Array.from({ length: parallel }, work));
  return results;
}

async function plan(action, queue) {
  // A browser resolves these in a URL, which then names something else.
  if ([queue.vhost, queue.name].some(isDots)) return { queue, effect: 'Left alone: a browser cannot address this name.' };
  try {
    return { queue, ...action.plan(await get(`${pathOf(queue)}?columns=${planColumns}`)) };
  } catch (error) {
    return { queue, effect: `Left alone: ${error.status === 404 ? 'it no longer exists.' : why(error)}` };
  }
}

// take returns what went wrong, or null.
async function take({ queue, request: [method, suffix] }) {
  try {
    await request(method, pathOf(queue) + suffix);
    return null;
  } catch (error) {
    const refused = error.status >= 400 && error.status < 500;
    return { queue, failed: true, effect: refused ? why(error) : `The outcome is unknown. ${why(error)}` };
  }
}

const Steps = ({ steps, several }) => html`
  <ul class="effects steps" aria-label="Queues" tabindex="0">${steps.map((s) => html`
    <li class=${cx('break', (s.loses > 0 || s.failed) && 'bad', !s.request && !s.failed && 'skipped')}>
      <p><span class="strong">${s.queue.name}</span> ${several && html`<${Badge}>${s.queue.vhost}<//>`}</p>
      <p class="muted small">${s.effect}</p>
    </li>`)}</ul>`;

function Loss({ steps }) {
  const unknown = steps.filter((s) => s.loses === Infinity).length;
  const known = steps.reduce((n, s) => n + (Number.isFinite(s.loses) ? s.loses : 0), 0);
  const parts = [known > 0 && plural(known, 'message'), unknown > 0 && `all messages of ${plural(unknown, 'unavailable queue')}`].filter(Boolean);
  return parts.length > 0 && html`
    <${Note} tone="warn" title=${`This discards ${parts.join(' and ')}`}>
      A queue that grows much before you confirm is left alone. No message is dead-lettered.
    <//>`;
}

/**
 * Closing the dialog stops the action after the requests that are under way.
 * @param {{action: Record<string, any>, queues: {vhost: string, name: string}[], several: boolean, settled: (queue: Record<string, any>) => void, done: Function}} props
 * settled gets each queue for which the action has succeeded
 */
export function BulkDialog({ action, queues, several, settled, done }) {
  const [steps, setSteps] = useState(null);
  const [taken, setTaken] = useState(null); // how many steps, once they have begun
  const [failures, setFailures] = useState(null);
  const [typed, setTyped] = useState('');
  const open = useRef(true);
  useEffect(() => {
    mapWhile(queues, () => open.current, (q) => plan(action, q)).then(setSteps);
    return () => { open.current = false; };
  }, []);
  const todo = (steps || []).filter((s) => s.request);
  const word = todo.reduce((n, s) => n + (s.loses ?? 0), 0) > largeLoss ? action.verb.toLowerCase() : '';
  const loses = todo.some((s) => s.loses > 0);
  const scope = several ? {} : { vhost: queues[0]?.vhost };
  const outcome = (n) => `${count(n)} of ${plural(queues.length, 'queue')} ${action.past}`;
  const send = async () => {
    setTaken(0);
    const report = action.danger ? await watchBin(scope) : null;
    const results = await mapWhile(todo, () => open.current, async (step) => {
      const failure = await take(step);
      if (!failure) settled(step.queue);
      setTaken((n) => n + 1);
      return failure;
    });
    refresh();
    const failed = results.filter(Boolean);
    report?.(results.some((failure, i) => !failure && todo[i].loses > 0) ? expected : 0);
    if (failed.length > 0 && open.current) {
      setFailures(failed);
      return;
    }
    const succeeded = results.length - failed.length;
    say(outcome(succeeded), succeeded < queues.length ? 'The others are still selected.' : '');
    done(true);
  };
  const cancel = html`
    <button type="button" class="btn" onClick=${() => done(false)}>${taken === null ? 'Cancel' : 'Stop'}</button>
    <span class="muted" role="status">${taken !== null && `${count(taken)} of ${count(todo.length)} done`}</span>`;
  return html`
    <${Dialog} title=${`${action.verb} the selected queues`} done=${done}>
      ${!steps && html`<${Loading} what="Counting their messages" />`}
      ${steps && !failures && html`
        <${Form} send=${send} button=${`${action.verb} ${plural(todo.length, 'queue')}`} danger=${action.danger} extra=${cancel} cols=${false}
          disabled=${todo.length === 0 || typed !== word}>
          <p>${action.text}</p>
          <${Steps} steps=${[...steps].sort((a, b) => Number(b.loses > 0) - Number(a.loses > 0))} several=${several} />
          <${Loss} steps=${todo} />
          ${loses && html`<${BinOutlook} scope=${scope} />`}
          ${word && html`<${Field} label=${`Type “${word}” to confirm`} value=${typed} set=${setTyped} />`}
        <//>`}
      ${failures && html`
        <${Note} tone="bad" title=${outcome(todo.length - failures.length)}>It failed for these, which are still selected.<//>
        <${Steps} steps=${failures} several=${several} />
        <footer><button type="button" class="btn" ref=${(button) => button?.focus()} onClick=${() => done(false)}>Close</button></footer>`}
    <//>`;
}
