/** What an operator can do to single messages of a queue: delete them, decide them, end their delay, or send a copy. */
import { html } from '../core/dom.js';
import { at, post } from '../core/api.js';
import { refresh } from '../core/poll.js';
import { plural } from '../core/format.js';
import { expected, withBin } from '../ui/bin.js';
import { readAgain } from '../ui/browse.js';
import { Dialog, ask, attempt, confirm, say, useOneAtATime } from '../ui/dialog.js';
import { Publish } from '../ui/publish.js';

const perRequest = 1000;

/** @typedef {{vhost: string, queue: string, changed: () => void}} Target changed runs after an action */

/** @param {Target} target @param {string} action @param {Record<string, any>[]} messages @param {string} said */
async function act({ vhost, queue, changed }, action, messages, said) {
  let done = 0;
  for (let i = 0; i < messages.length; i += perRequest) {
    const positions = messages.slice(i, i + perRequest).map((m) => m.position);
    done += (await post(at('queues', vhost, queue, 'messages'), { action, positions })).done.length;
  }
  const skipped = messages.length - done;
  say(`${plural(done, 'message')} ${said}${skipped ? `; ${skipped} skipped` : ''}`,
    skipped ? 'A message is skipped if it has left or changed, or if it is undecided and you may not publish to the queue.' : undefined);
  changed();
  refresh();
}

const deletable = (m) => m.state !== 'unacknowledged';

/**
 * Asks, and deletes those of the messages that can be deleted now.
 * @param {Target} target @param {Record<string, any>[]} chosen
 */
export const deleteMessages = (target, chosen) => attempt(async () => {
  const present = await readAgain(at('queues', target.vhost, target.queue, 'browse'), chosen);
  const messages = present.filter(deletable);
  const [held, left] = [present.length - messages.length, chosen.length - present.length];
  const others = [
    held > 0 && `${plural(held, 'unacknowledged message')} will stay, because a consumer or a transfer holds ${held === 1 ? 'it' : 'them'}.`,
    left > 0 && `${plural(left, 'message')} ${left === 1 ? 'has' : 'have'} already left the queue.`,
  ].filter(Boolean);
  if (messages.length === 0) {
    say('No message can be deleted', others.join(' '));
    target.changed();
    return;
  }
  const one = messages.length === 1;
  await confirm(withBin({ vhost: target.vhost, queue: target.queue }, expected, {
    title: `Delete ${plural(messages.length, 'message')} from “${target.queue}”?`, action: one ? 'Delete message' : 'Delete messages',
    text: [...others, 'Deleted messages are not dead-lettered.'].join(' '), run: () => act(target, 'delete', messages, 'deleted'),
    lost: [one ? `1 message, at position ${messages[0].position}` : plural(messages.length, 'message')],
  }));
});

/** @param {Target} target @param {Record<string, any>} m */
const rollBack = (target, m) => confirm({
  title: 'Roll this message back?', action: 'Roll back message', text: 'A later commit by the application is refused.',
  lost: ['the prepared message'], run: () => act(target, 'rollback', [m], 'rolled back'),
});

const CopyDialog = ({ vhost, queue, message, done }) => html`
  <${Dialog} title="Publish a corrected copy" wide done=${done}>
    <p class="muted">The original stays in the queue. The copy has no history of deaths,
      and the TTL and limits of each queue that gets it apply again.</p>
    <${Publish} vhost=${vhost} queue=${queue} original=${message} />
  <//>`;

// editCopy reads the message again, because the list has only the beginning of a long body.
async function editCopy({ vhost, queue }, m) {
  const [message] = await readAgain(at('queues', vhost, queue, 'browse'), [m], { exact: true });
  if (!message?.exact) throw new Error('The message has left the queue, or cannot be read');
  await ask(CopyDialog, { vhost, queue, message });
}

/** The buttons of one message. @param {{target: Target, message: Record<string, any>}} props */
export function MessageActions({ target, message: m }) {
  const copy = useOneAtATime(() => attempt(() => editCopy(target, m)));
  const remove = useOneAtATime(() => deleteMessages(target, [m]));
  return deletable(m) && html`
    <div class="row">
      ${m.state === 'prepared' && html`
        <button type="button" class="btn small primary" onClick=${() => attempt(() => act(target, 'commit', [m], 'committed'))}>Commit</button>
        <button type="button" class="btn small" onClick=${() => rollBack(target, m)}>Roll back</button>`}
      ${m.state === 'delayed' && html`
        <button type="button" class="btn small primary" onClick=${() => attempt(() => act(target, 'deliver', [m], 'made due'))}>Deliver now</button>`}
      ${!m.unreadable && html`<button type="button" class="btn small" onClick=${copy}>Edit a copy</button>`}
      <button type="button" class="btn small danger" onClick=${remove}>Delete</button>
    </div>`;
}
