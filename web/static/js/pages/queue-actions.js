/** Actions on a whole queue: publish, pause, change its arguments, purge and delete. */
import { html } from '../core/dom.js';
import { at, put } from '../core/api.js';
import { del } from '../core/deletion.js';
import { refresh } from '../core/poll.js';
import { go, href, patchQuery } from '../core/router.js';
import { plural } from '../core/format.js';
import { isUnreported, lastLength, waitsForNode, waysToDelete } from '../domain/availability.js';
import { Menu } from '../ui/menu.js';
import { Dialog, ask, attempt } from '../ui/dialog.js';
import { confirmLoss } from '../ui/loss.js';
import { expected, withBin } from '../ui/bin.js';
import { ChangeArguments } from './queue-arguments.js';

const where = (q) => at('queues', q.vhost, q.name);

/** Pauses or resumes the deliveries of a queue. @param {{vhost: string, name: string}} q @param {boolean} paused */
export async function pause(q, paused) {
  await attempt(() => put(`${where(q)}/${paused ? 'pause' : 'resume'}`), `Queue “${q.name}” ${paused ? 'paused' : 'resumed'}`);
  refresh();
}

// Refusal takes the place of a confirmation if the broker would refuse the action.
const Refusal = ({ title, text, ways = [], done }) => html`
  <${Dialog} title=${title} done=${done}>
    <div class="stack">
      <p>${text}</p>
      ${ways.map((way) => html`<p>${way}</p>`)}
      <footer><button type="button" class="btn" onClick=${() => done(false)}>Close</button></footer>
    </div>
  <//>`;

const unknownLoss = (q) => `an unknown number of messages. ${lastLength(q)}`;

/** @returns {import('../ui/loss.js').Question|undefined} */
function purge(q) {
  if (q.unavailable) {
    ask(Refusal, { title: `The queue “${q.name}” cannot be purged now`, text: `Only its leader can purge it, and no leader can be reached. ${lastLength(q)}.` });
    return undefined;
  }
  const amount = (state) => q[`messages_${state}`] ?? 0;
  const states = ['ready', 'delayed', 'prepared'].filter((state) => state === 'ready' || amount(state) > 0);
  return {
    title: `Purge the queue “${q.name}”?`, action: 'Purge messages',
    text: 'Unacknowledged messages are kept. Purged messages are not dead-lettered.',
    lost: isUnreported(q) ? [unknownLoss(q)] : states.map((state) => plural(amount(state), `${state} message`)),
    messages: isUnreported(q) ? undefined : states.reduce((sum, state) => sum + amount(state), 0),
    run: (params) => del(`${where(q)}/contents`, { params }), said: `Queue “${q.name}” purged`, next: refresh,
  };
}

/** @returns {import('../ui/loss.js').Question|undefined} */
function remove(q) {
  if (waitsForNode(q)) {
    ask(Refusal, {
      title: `The queue “${q.name}” cannot be deleted now`, ways: waysToDelete(q),
      text: `The broker does not delete a queue while the node with its messages is down or cannot be reached. ${lastLength(q)}.`,
    });
    return undefined;
  }
  const messages = isUnreported(q) ? undefined : q.messages ?? 0;
  const amount = messages === undefined ? unknownLoss(q) : plural(messages, 'message');
  const lost = [`the queue “${q.name}” in the virtual host “${q.vhost}”`, amount, 'its bindings'];
  if (q.consumers > 0) lost.push(`${plural(q.consumers, 'consumer')} will be cancelled`);
  return {
    title: `Delete the queue “${q.name}”?`, action: 'Delete queue', lost, messages,
    word: messages === undefined || messages > 1000 ? q.name : undefined,
    run: (params) => del(where(q), { params, parts: [at('stream', q.vhost, q.name)] }),
    said: `Queue “${q.name}” deleted`, next: () => go(href(['queues'])),
  };
}

const withFreshCount = (q, questionOf) => confirmLoss(`${where(q)}?last_known=true`, (fresh) => {
  const question = questionOf(fresh);
  if (!question || fresh.exclusive) return question; // the bin leaves exclusive queues alone
  return withBin({ vhost: q.vhost, queue: q.name }, question.messages === 0 ? 0 : expected, question);
});

// showPublish opens the tab with the publish form and moves the focus into it.
function showPublish() {
  patchQuery({ tab: 'publish' });
  requestAnimationFrame(() => {
    const form = document.querySelector('form[aria-label="Publish message"]');
    form?.scrollIntoView({ block: 'center' });
    form?.querySelector('textarea').focus({ preventScroll: true });
  });
}

const items = (q) => [
  q.state !== 'paused' && { label: 'Pause deliveries', run: () => pause(q, true) },
  { label: 'Change arguments', run: () => ask(ChangeArguments, { queue: q }) },
  q.type !== 'stream' && { label: 'Purge messages', danger: true, run: () => withFreshCount(q, purge) },
  { label: 'Delete queue', danger: true, run: () => withFreshCount(q, remove) },
].filter(Boolean);

/** The buttons in the header of a queue's page. @param {{queue: {vhost: string, name: string} & Record<string, any>}} props */
export const QueueActions = ({ queue: q }) => html`
  ${q.state === 'paused' && html`<button type="button" class="btn primary" onClick=${() => pause(q, false)}>Resume</button>`}
  <button type="button" class="btn" onClick=${showPublish}>Publish</button><${Menu} label="More actions" items=${items(q)} />`;
