/** The actions on many messages at once: on the checked rows or, if none is checked, on all matches. */
import { html, useState, useEffect, useRef } from '../core/dom.js';
import { at, post } from '../core/api.js';
import { refresh } from '../core/poll.js';
import { count, plural } from '../core/format.js';
import { describe } from '../domain/search.js';
import { withBin } from '../ui/bin.js';
import { allMatches } from '../ui/browse.js';
import { ask, attempt, confirm, say, useOneAtATime } from '../ui/dialog.js';
import { Tick } from '../ui/forms.js';
import { Icon } from '../ui/icons.js';
import { saveMessages } from '../ui/save-file.js';
import { TransferDialog } from './transfer-dialog.js';
import { deleteMessages } from './message-actions.js';

const maxDownload = 2 ** 30; // bytes; the browser holds the file until it is complete
// A deletion runs in the background. It finds its first match within this many ms, as its preview has.
const firstMatchTime = 20_000;

// deleteMatches asks with the number of matches, and deletes neither more nor newer ones than it has counted.
async function deleteMatches(vhost, queue, filter, signal) {
  const request = { action: 'delete', filter };
  const preview = await post(at('preview', 'queues', vhost, queue, 'transfers'), request, { signal });
  if (preview.messages === 0) {
    say('No message can be deleted', preview.notes.join(' '));
    return;
  }
  const amount = plural(preview.messages, 'message');
  const bounds = { limit: preview.messages, last_position: preview.last_position };
  confirm(withBin({ vhost, queue }, firstMatchTime, {
    title: `Delete ${amount} from “${queue}”?`, action: `Delete ${amount}`, lost: [`${amount} ${describe(filter)}`],
    text: [`The queue is in the virtual host “${vhost}”. Deleted messages are not dead-lettered.`, ...preview.notes]
      .join(' '),
    run: () => post(at('queues', vhost, queue, 'transfers'), { ...request, ...bounds }),
    said: 'Deletion started', next: refresh,
  }));
}

// download saves messages as lines of JSON, which amqpd publish --json reads.
async function download(vhost, queue, params, signal, report) {
  const parts = [];
  const sum = { saved: 0, damaged: 0, bytes: 0 };
  for await (const page of allMatches(at('queues', vhost, queue, 'browse'), { ...params, exact: true }, signal)) {
    const readable = page.filter((m) => m.exact);
    parts.push(new Blob(readable.map((m) => m.exact)));
    sum.saved += readable.length;
    sum.damaged += page.length - readable.length;
    sum.bytes += parts.at(-1).size;
    if (sum.bytes > maxDownload) {
      throw new Error('The messages are too large for a download. Use “amqpd queue peek --all --json”.');
    }
    report(`${plural(sum.saved, 'message')} read …`);
  }
  saveMessages(queue, parts);
  const lacking = sum.damaged > 0 ? `; ${count(sum.damaged)} left out as unreadable` : '';
  say(`${plural(sum.saved, 'message')} downloaded${lacking}`, '“amqpd publish --json” reads the file.');
}

// useTask runs one long request at a time, which the user can cancel, and which ends with the page.
function useTask() {
  const [progress, setProgress] = useState('');
  const abort = useRef(null);
  const cancel = () => abort.current?.abort();
  useEffect(() => cancel, []);
  const run = async (first, task) => {
    abort.current = new AbortController();
    const { signal } = abort.current;
    setProgress(first);
    await attempt(() => task(signal, setProgress).catch((error) => {
      if (!signal.aborted) throw error;
    }));
    setProgress('');
  };
  return { progress, run, cancel };
}

/**
 * @param {{vhost: string, queue: string, filter: Record<string,*>, state?: string, matches?: number, shown: Record<string, any>[],
 *   checked: Record<string, any>[], checkAll: (on: boolean) => void, target: false|import('./message-actions.js').Target}} props
 * matches is undefined unless the count is complete; target is false for a user who may only look
 */
export function Selection({ vhost, queue, filter, state, matches, shown, checked, checkAll, target }) {
  const task = useTask();
  const some = checked.length > 0;
  const chosen = some ? { position: checked.map((m) => m.position) } : filter;
  const searches = Object.keys(filter).length > 0;
  // A transfer takes ready and delayed messages. If one of those states is chosen, it must take only the listed messages.
  const narrows = !some && ['ready', 'delayed'].includes(state ?? '');
  const transferable = some || narrows || ['', 'all'].includes(state ?? '');
  const taken = narrows ? { ...filter, state } : chosen;
  const dead = shown.some((m) => m.properties?.headers?.['x-death']);
  const begin = (action) => ask(TransferDialog, { vhost, queue, action, filter: taken });
  const save = useOneAtATime(() => task.run('Reading the messages …',
    (signal, report) => download(vhost, queue, some ? chosen : { ...filter, state }, signal, report)));
  const removeAll = useOneAtATime(() => task.run('Counting the matches …',
    (signal) => deleteMatches(vhost, queue, taken, signal)));
  const removeChecked = useOneAtATime(async () => target && deleteMessages(target, checked));
  if (shown.length === 0 && matches === 0 && !some && !task.progress) return null;
  const positions = new Set(shown.map((m) => m.position));
  const unseen = checked.filter((m) => !positions.has(m.position)).length;
  const chosenText = `${count(checked.length)} checked${unseen > 0 ? `, ${count(unseen)} of them not shown` : ''}`;
  const amount = matches === undefined ? 'All' : `All ${count(matches)}`;
  const all = `${amount} ${searches || state ? 'matching' : 'in the queue'}`;
  return html`
    <div class="found selection" role="group" aria-label="Actions on messages">
      <${Tick} label="Check all shown" value=${shown.length > 0 && checked.length - unseen === shown.length} set=${checkAll}
        disabled=${shown.length === 0} />
      ${some && html`<button type="button" class="btn quiet small" onClick=${() => checkAll(false)}>Uncheck all</button>`}
      <span class="grow"></span>
      ${task.progress && html`
        <span class="muted">${task.progress}</span>
        <button type="button" class="btn quiet small" onClick=${task.cancel}>Cancel</button>`}
      <span class="strong">${some ? chosenText : all}:</span>
      ${target && transferable && html`
        <button type="button" class=${dead ? 'btn small primary' : 'btn small'} onClick=${() => begin('redrive')}>
          <${Icon} name="back" />Redrive</button>
        <button type="button" class="btn small" onClick=${() => begin('move')}>
          <${Icon} name="exchanges" />Move or copy</button>`}
      <button type="button" class="btn small" onClick=${save}><${Icon} name="download" />Download</button>
      ${target && some && html`
        <button type="button" class="btn small danger" onClick=${removeChecked}>
          Delete checked</button>`}
      ${target && !some && searches && transferable && html`
        <button type="button" class="btn small danger" onClick=${removeAll}>Delete all matches</button>`}
    </div>`;
}
