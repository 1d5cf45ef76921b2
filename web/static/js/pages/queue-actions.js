/** Actions on a whole queue: purge and delete. */
import { html } from '../core/dom.js';
import { at } from '../core/api.js';
import { del } from '../core/deletion.js';
import { refresh } from '../core/poll.js';
import { go, href } from '../core/router.js';
import { plural } from '../core/format.js';
import { Icon } from '../ui/icons.js';
import { confirm } from '../ui/dialog.js';

const where = (q) => at('queues', q.vhost, q.name);

function purge(q) {
  return confirm({
    title: `Purge the queue “${q.name}”?`, action: 'Purge messages',
    text: 'Unacknowledged messages are kept. Purged messages are not dead-lettered.',
    lost: [plural(q.messages_ready ?? 0, 'ready message')],
    run: () => del(`${where(q)}/contents`), said: `Queue “${q.name}” purged`, next: refresh,
  });
}

function remove(q) {
  const lost = [`the queue “${q.name}” in the virtual host “${q.vhost}”`, plural(q.messages ?? 0, 'message'), 'its bindings'];
  if (q.consumers > 0) lost.push(`${plural(q.consumers, 'consumer')} will be cancelled`);
  return confirm({
    title: `Delete the queue “${q.name}”?`, action: 'Delete queue', lost, word: q.messages > 1000 ? q.name : undefined,
    run: () => del(where(q)), said: `Queue “${q.name}” deleted`, next: () => go(href(['queues'])),
  });
}

/** The buttons in the header of a queue's page. @param {{queue: object}} props */
export const QueueActions = ({ queue: q }) => html`
  <button type="button" class="btn danger" onClick=${() => purge(q)}>Purge messages</button>
  <button type="button" class="btn danger" onClick=${() => remove(q)}><${Icon} name="trash" />Delete queue</button>`;
