/** One virtual host: its statistics and permissions, and the button to delete it. */
import { html } from '../core/dom.js';
import { at, query, post, request } from '../core/api.js';
import { del } from '../core/deletion.js';
import { usePoll, refresh } from '../core/poll.js';
import { go, href } from '../core/router.js';
import { bytes, plural } from '../core/format.js';
import { tagList } from '../domain/users.js';
import { Page, Card, Facts, Loaded, State, Badge } from '../ui/parts.js';
import { previewOf } from '../ui/change-preview.js';
import { Icon } from '../ui/icons.js';
import { useRange, RangePick } from '../ui/period.js';
import { QueuedChart, RatesChart, DataChart } from '../ui/rates.js';
import { useFindings } from '../ui/findings.js';
import { Permissions } from '../ui/permissions.js';
import { HiddenSpace } from '../ui/user-fields.js';
import { attempt } from '../ui/dialog.js';
import { confirmLoss } from '../ui/loss.js';
import { expected, withBin } from '../ui/bin.js';

const start = (vhost, node) => attempt(() => post(at('vhosts', vhost, 'start', node)), 'Virtual host started').then(refresh);

// stateOn shows the state on one node, with a restart button if it is not running.
const stateOn = (vhost, node, state) => html`
  <${State} state=${state} /> ${state !== 'running' && html`<button type="button" class="btn small" onClick=${() => start(vhost, node)}>Restart</button>`}`;

const protect = (vhost, on) => attempt(
  () => request(on ? 'POST' : 'DELETE', at('vhosts', vhost, 'deletion', 'protection')), on ? 'Protected from deletion' : 'Protection removed',
).then(refresh);

const protection = ({ name, protected_from_deletion: on }) => html`
  ${on ? 'on' : 'off'} <button type="button" class="btn small" onClick=${() => protect(name, !on)}>${on ? 'Remove protection' : 'Protect'}</button>`;

const details = (v) => [
  ['Stored', html`<a href="#/usage">${bytes(v.stored_bytes)}</a>`],
  ['Deletion protection', protection(v)],
  ['Tracing', v.tracing ? 'on: copies of all messages go to amq.rabbitmq.trace' : 'off'],
  ['Default queue type', v.default_queue_type],
  ...Object.entries(v.cluster_state || {}).map(([node, state]) => [`State on ${node}`, stateOn(v.name, node, state)]),
];

/** @param {{name: string}} props */
export function VhostPage({ name }) {
  const range = useRange('vhost');
  const path = at('vhosts', name);
  const poll = usePoll(path + query(range.params('lengths', 'msg_rates', 'data_rates')));
  const queues = usePoll(at('queues', name) + '?page=1&page_size=1&columns=name');
  const someDown = useFindings().cluster.data?.queues_down > 0;
  const v = poll.data;
  const askToRemove = (links) => confirmLoss(path, ({ messages = 0 }) => withBin({ vhost: name }, expected, {
    title: `Delete the virtual host “${name}”?`, action: 'Delete virtual host', word: name, messages,
    lost: [
      queues.data ? plural(queues.data.total_count, 'queue') : 'all its queues',
      plural(messages, 'message') + (someDown ? ', and those in queues that are unavailable now' : ''),
      'all its exchanges, bindings, policies, limits and permissions', 'clients in it are disconnected',
      ...links.map((note) => note.text),
    ],
    run: (params) => del(path, { params, parts: [at('queues', name)] }),
    said: `Virtual host “${name}” deleted`, next: () => go(href(['vhosts'])),
  }));
  const remove = () => attempt(async () => askToRemove((await previewOf({ path: `${path}/deletion` })).notes));
  return html`
    <${Page} title=${name} crumbs=${[['Virtual hosts', '#/vhosts']]} lead=${v?.description}
      tags=${html`<${HiddenSpace} name=${name} />${tagList(v?.tags).map((t) => html`<${Badge}>${t}<//>`)}`}
      actions=${html`
        <${RangePick} range=${range} />
        <button type="button" class="btn danger" onClick=${remove} disabled=${v?.protected_from_deletion}><${Icon} name="trash" />Delete virtual host</button>`}>
      <${Loaded} poll=${poll}>${(vhost) => html`
        <div class="grid three">
          <${QueuedChart} id="vhost" object=${vhost} /><${RatesChart} id="vhost" stats=${vhost.message_stats} /><${DataChart} id="vhost" object=${vhost} />
        </div>
        <${Card} title="Details"><${Facts} items=${details(vhost)} /><//>
        <${Permissions} of="vhost" name=${name} />
      `}<//>
    <//>`;
}
