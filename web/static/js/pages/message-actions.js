/** What an operator can do to single messages of a queue: delete them, decide them, end their delay, or send a copy. */
import { html } from '../core/dom.js';
import { at, post } from '../core/api.js';
import { refresh } from '../core/poll.js';
import { plural } from '../core/format.js';
import { wholeMessages } from '../ui/browse.js';
import { Dialog, ask, attempt, confirm, say } from '../ui/dialog.js';
import { Publish } from '../ui/publish.js';

const perRequest = 1000;

/** @typedef {{vhost: string, queue: string, changed: () => void}} Target changed runs after an action */

/** @param {Target} target @param {string} action @param {object[]} messages @param {string} said */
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

/** Asks, and deletes the messages. @param {Target} target @param {object[]} messages */
export const deleteMessages = (target, messages) => confirm({
  title: `Delete ${plural(messages.length, 'message')} from “${target.queue}”?`, action: messages.length === 1 ? 'Delete message' : 'Delete messages',
  text: 'Deleted messages are not dead-lettered.', run: () => act(target, 'delete', messages, 'deleted'),
  lost: [messages.length === 1 ? `1 message, at position ${messages[0].position}` : plural(messages.length, 'message')],
});

/** @param {Target} target @param {object} m */
const rollBack = (target, m) => confirm({
  title: 'Roll this message back?', action: 'Roll back message', text: 'A later commit by the application is refused.',
  lost: ['the prepared message'], run: () => act(target, 'rollback', [m], 'rolled back'),
});

const CopyDialog = ({ vhost, message, done }) => html`
  <${Dialog} title="Publish a corrected copy" wide done=${done}>
    <p class="muted">The original stays in the queue. Every queue that is bound with this key gets the copy,
      without the history of deaths. That queue’s TTL and limits apply to the copy again.</p>
    <${Publish} vhost=${vhost} exchange="" original=${message} />
  <//>`;

// editCopy reads the message again, because the list has only the beginning of a long body.
async function editCopy({ vhost, queue }, m) {
  for await (const page of wholeMessages(at('queues', vhost, queue, 'browse'), { position: [m.position] })) {
    if (page.length > 0 && !page[0].unreadable) return ask(CopyDialog, { vhost, message: page[0] });
  }
  throw new Error('The message has left the queue, or cannot be read');
}

/** The buttons of one message. @param {{target: Target, message: object}} props */
export const MessageActions = ({ target, message: m }) => deletable(m) && html`
  <div class="row">
    ${m.state === 'prepared' && html`
      <button type="button" class="btn small primary" onClick=${() => attempt(() => act(target, 'commit', [m], 'committed'))}>Commit</button>
      <button type="button" class="btn small" onClick=${() => rollBack(target, m)}>Roll back</button>`}
    ${m.state === 'delayed' && html`
      <button type="button" class="btn small primary" onClick=${() => attempt(() => act(target, 'deliver', [m], 'made due'))}>Deliver now</button>`}
    ${!m.unreadable && html`
      <button type="button" class="btn small" onClick=${() => attempt(() => editCopy(target, m))}>Edit a copy</button>`}
    <button type="button" class="btn small danger" onClick=${() => deleteMessages(target, [m])}>Delete</button>
  </div>`;
