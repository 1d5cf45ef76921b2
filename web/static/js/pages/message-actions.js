/** What an operator can do to single messages of a queue: delete them, decide them, or end their delay. */
import { html } from '../core/dom.js';
import { at, post } from '../core/api.js';
import { refresh } from '../core/poll.js';
import { plural } from '../core/format.js';
import { attempt, confirm, say } from '../ui/dialog.js';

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

/** @param {Target} target @param {object[]} messages */
const remove = (target, messages) => confirm({
  title: `Delete ${plural(messages.length, 'message')} from “${target.queue}”?`, action: messages.length === 1 ? 'Delete message' : 'Delete messages',
  text: 'Deleted messages are not dead-lettered.', run: () => act(target, 'delete', messages, 'deleted'),
  lost: [messages.length === 1 ? `1 message, at position ${messages[0].position}` : plural(messages.length, 'message')],
});

/** @param {Target} target @param {object} m */
const rollBack = (target, m) => confirm({
  title: 'Roll this message back?', action: 'Roll back message', text: 'A later commit by the application is refused.',
  lost: ['the prepared message'], run: () => act(target, 'rollback', [m], 'rolled back'),
});

/** The buttons of one message. @param {{target: Target, message: object}} props */
export const MessageActions = ({ target, message: m }) => deletable(m) && html`
  <div class="row">
    ${m.state === 'prepared' && html`
      <button type="button" class="btn small primary" onClick=${() => attempt(() => act(target, 'commit', [m], 'committed'))}>Commit</button>
      <button type="button" class="btn small" onClick=${() => rollBack(target, m)}>Roll back</button>`}
    ${m.state === 'delayed' && html`
      <button type="button" class="btn small primary" onClick=${() => attempt(() => act(target, 'deliver', [m], 'made due'))}>Deliver now</button>`}
    <button type="button" class="btn small danger" onClick=${() => remove(target, [m])}>Delete</button>
  </div>`;

/** A button that deletes the listed results of a search. @param {{target: Target, messages: object[]}} props */
export function DeleteFound({ target, messages }) {
  const chosen = messages.filter(deletable);
  return chosen.length > 1 && html`
    <button type="button" class="btn quiet small danger" onClick=${() => remove(target, chosen)}>Delete these ${chosen.length}</button>`;
}
