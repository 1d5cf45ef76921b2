/** One queue: its messages, rates, consumers, bindings and actions. */
import { html } from '../core/dom.js';
import { at, query } from '../core/api.js';
import { may } from '../core/session.js';
import { usePoll } from '../core/poll.js';
import { href, connectionHref, messagesHref } from '../core/router.js';
import { bytes, count, duration, plural, time } from '../core/format.js';
import { Page, Card, Facts, Fold, Loaded, State, Badge, Note, Help, Tile } from '../ui/parts.js';
import { QueueState } from '../ui/queue-state.js';
import { Tabs } from '../ui/tabs.js';
import { Kpi } from '../ui/kpi.js';
import { Icon } from '../ui/icons.js';
import { useRange, RangePick } from '../ui/period.js';
import { QueuedChart, RatesChart } from '../ui/rates.js';
import { Features, Explained, PolicyBadges } from '../ui/features.js';
import { Bindings, BindQueue } from '../ui/bindings.js';
import { Consumers } from '../ui/consumers.js';
import { Breakdown } from '../ui/breakdown.js';
import { Publish } from '../ui/publish.js';
import { GetMessages } from '../ui/get-messages.js';
import { unmuted } from '../ui/findings.js';
import { FindingNote } from '../ui/finding-notes.js';
import { age } from '../domain/ages.js';
import { isUnreported, lastLength } from '../domain/availability.js';
import { perUnit } from '../domain/keys.js';
import { retryWaits } from '../domain/retries.js';
import { QueueActions } from './queue-actions.js';
import { Culprits, Getters, Publishers, UnknownClients, publishersOf } from './queue-clients.js';
import { Replicas, hasCandidates } from './queue-replicas.js';
import { NotMirrored } from './queue-mirror.js';
import { Discards } from './queue-discards.js';
import { QueueHistory } from './queue-history.js';
import { WaitingTimes, LargestKeys } from './queue-turns.js';
import { StreamNumbers, Extent, Groups } from './stream.js';

/** @param {{vhost: string, name: string}} props */
export function QueuePage({ vhost, name }) {
  const range = useRange('queue');
  const path = at('queues', vhost, name);
  const poll = usePoll(path + query({ ...range.params('lengths', 'msg_rates', 'data_rates'), last_known: true }));
  const bindings = usePoll(`${path}/bindings`);
  const q = poll.data;
  return html`
    <${Page} title=${name} crumbs=${[['Queues', '#/queues'], [vhost, href(['queues'])]]}
      tags=${q && html`<${QueueState} queue=${q} /><${Badge}>${q.type || 'classic'}<//><${Features} object=${q} />`}
      actions=${html`<${Actions} queue=${q} vhost=${vhost} name=${name} range=${range} />`}>
      <${Loaded} poll=${poll}>${(queue) => html`
        <${Numbers} queue=${queue} />
        ${unmuted(queue.findings).map((f) => html`<${FindingNote} key=${f.id} finding=${f}><${Culprits} queue=${queue} finding=${f} /><//>`)}
        ${hasCandidates(queue) && html`<${Replicas} queue=${queue} />`}
        <${Outage} queue=${queue} />
        <${IgnoredPolicy} queue=${queue} />
        <${NotMirrored} queue=${queue} />
        <${Tabs} label="Parts of the queue’s page" tabs=${tabsOf(queue, bindings)} />
      `}<//>
    <//>`;
}

// The replicas stand above the tabs while the queue waits for a person to choose one of them.
const tabsOf = (queue, bindings) => [
  { id: 'overview', label: 'Activity', content: () => html`<${Activity} queue=${queue} />` },
  { id: 'clients', label: 'Clients', content: () => html`<${Clients} queue=${queue} />` },
  queue.copies && !hasCandidates(queue)
    && { id: 'replicas', label: 'Replicas', count: queue.copies.length, content: () => html`<${Replicas} queue=${queue} />` },
  {
    id: 'bindings', label: 'Bindings', count: bindings.data?.length,
    content: () => html`<${BindingsOf} queue=${queue} bindings=${bindings} />`,
  },
  may.operate() && {
    id: 'publish', label: queue.type === 'stream' ? 'Publishing' : 'Publish and get',
    content: () => html`<${PublishAndGet} queue=${queue} />`,
  },
].filter(Boolean);

const Activity = ({ queue }) => html`
  <${Discards} queue=${queue} />
  <${queue.type === 'stream' ? Groups : QueueHistory} queue=${queue} />
  <div class="grid two">
    <${QueuedChart} id="queue" object=${queue} /><${RatesChart} id="queue" stats=${queue.message_stats} queue=${queue} />
  </div>
  <${WaitingTimes} queue=${queue} />
  <${LargestKeys} queue=${queue} />
  <div class="grid two">
    <${Details} queue=${queue} /><${queue.type === 'stream' ? Extent : Amounts} queue=${queue} />
  </div>`;

const Clients = ({ queue }) => html`
  <${Fold} id="queue.consumers" title="Consumers" flush
    count=${isUnreported(queue) ? undefined : queue.consumer_details?.length ?? queue.consumers}>
    ${isUnreported(queue) && !queue.consumer_details?.length
    ? html`<${UnknownClients} what="consumers" />`
    : html`<${Consumers} rows=${queue.consumer_details || []} of="queue" connections=${queue.connections} />`}
    <${Getters} queue=${queue} />
  <//>
  <${Fold} id="queue.publishers" title="Publishers" flush
    count=${queue.hidden_clients || isUnreported(queue) ? undefined : publishersOf(queue).length}>
    <${Publishers} queue=${queue} />
  <//>
  <${Breakdown} id="queue" parts=${[['Deliveries', queue.deliveries], ['Incoming', queue.incoming]]} />`;

const BindingsOf = ({ queue, bindings }) => html`
  <${Card} title="Bindings" flush>
    <${Loaded} poll=${bindings}>${(rows) => html`<${Bindings} rows=${rows} show="from" />`}<//>
  <//>
  ${may.operate() && html`
    <${Card} title="Add binding to this queue"><${BindQueue} vhost=${queue.vhost} queue=${queue.name} /><//>`}`;

const PublishAndGet = ({ queue: { vhost, name, type } }) => html`
  <${Card} title="Publish message"><${Publish} vhost=${vhost} exchange="" queue=${name} /><//>
  ${type !== 'stream' && html`<${Card} title="Get messages"><${GetMessages} vhost=${vhost} queue=${name} /><//>`}`;

// otherClients is the line below the number of consumers. It counts the publishers only if all of them are known.
function otherClients(q) {
  if (isUnreported(q)) return 'publishers unknown';
  return q.hidden_clients ? plural(q.hidden_clients, 'client of another user', 'clients of other users') : plural(publishersOf(q).length, 'publisher');
}

// Numbers shows what an operator asks first: how much waits, who takes it, and where the queue is.
function Numbers({ queue: q }) {
  const down = Boolean(q.unavailable) || q.copies?.some((c) => c.leader && (!c.running || c.candidate));
  const isStream = q.type === 'stream';
  const lengths = q.last_known || q;
  const [ready, unacked] = q.last_known ? ['ready, last known', 'unacked, last known'] : ['ready', 'unacknowledged'];
  const synced = q.copies?.filter((c) => c.running && c.in_sync && !c.candidate).length;
  return html`
    <div class="kpis">
      ${isStream ? html`<${StreamNumbers} queue=${q} />` : html`
        <${Kpi} label=${ready} value=${count(lengths.messages_ready)} details=${lengths.messages_ready_details} colour=${1} />
        <${Kpi} label=${unacked} value=${count(lengths.messages_unacknowledged)} details=${lengths.messages_unacknowledged_details} colour=${2} />`}
      ${q.messages_delayed_details && html`<${Kpi} label="delayed" value=${count(q.messages_delayed)} details=${q.messages_delayed_details} colour=${3} />`}
      ${q.messages_prepared_details && html`<${Kpi} label="prepared" value=${count(q.messages_prepared)} details=${q.messages_prepared_details} colour=${4} />`}
      ${!isStream && html`<${Tile} label="oldest message" value=${q.messages_ready + q.messages_unacknowledged > 0 ? age(q.oldest_message_age_seconds) : '–'} />`}
      <${Tile} label="consumers" value=${q.consumers} tone=${unmuted(q.findings).some((f) => f.kind === 'no_consumers' && f.severity !== 'info') && 'warn'}
        more=${otherClients(q)} />
      <${Tile} label="leader" value=${down ? 'none' : q.node} tone=${down && 'bad'} words
        more=${q.copies ? `${synced} of ${plural(q.copies.filter((c) => !c.lost).length, 'replica')} in sync` : 'not replicated'} />
    </div>`;
}

// Outage says what a queue last held and what its publishers get, while it is down or its leader does not answer.
function Outage({ queue: q }) {
  if (!isUnreported(q)) return null;
  return html`
    <${Note} title=${lastLength(q)}>
      While the queue’s leader cannot be reached, publishes to the queue wait for up to 30 s and are then nacked, or at once if too many wait.${' '}
      A publisher that does not use confirms loses those messages without notice.
    <//>`;
}

// IgnoredPolicy names the policy that would apply if the queue's type supported all its keys.
const IgnoredPolicy = ({ queue: { ignored_policy: policy } }) => policy && html`
  <${Note} tone="warn" title=${`The policy “${policy.name}” does not apply to this queue`}>${policy.text}<//>`;

const Actions = ({ queue, vhost, name, range }) => html`
  <${RangePick} range=${range} object=${queue} />
  <a class="btn" href=${messagesHref({ vhost, name, type: queue?.type })}><${Icon} name="messages" />Browse messages</a>
  <a class="btn" href=${href(['trace'], { vhost, queue: name })}>Trace</a>
  ${queue && may.operate() && html`<${QueueActions} queue=${queue} />`}`;

const capacity = (q) => typeof q.consumer_capacity === 'number' && q.consumers > 0 && q.type !== 'stream'
  && html`${Math.round(q.consumer_capacity * 100)} % <span class="muted">of the time it could deliver immediately</span>`;

const facts = (q) => [
  ['State', html`<${State} object=${q} />`],
  ['Node', q.node || q.leader],
  ['Consumer capacity', capacity(q)],
  ['Idle since', q.idle_since && time(q.idle_since)],
  ['Head message timestamp', q.head_message_timestamp && time(q.head_message_timestamp * 1000)],
  ['Dead-letter exchange', q.dead_letter_exchange_missing && html`<span class="bad">does not exist</span>`],
  ['Delivery rate', q.max_delivery_rate && `at most ${perUnit(q.max_delivery_rate, 'message')}`],
  ['Retries', retryWaits({ ...q.effective_policy_definition, ...q.arguments })],
  ['Known keys', q.deduplication_keys && count(q.deduplication_keys)],
  ['Duplicates dropped', q.duplicates_dropped && count(q.duplicates_dropped)],
  ['Message groups', q.message_groups && count(q.message_groups)],
  ['Oldest undecided', q.oldest_undecided_age && duration(q.oldest_undecided_age)],
  ['Decisions refused', q.decisions_refused && count(q.decisions_refused)],
  ['Active consumer', q.single_active_consumer_tag],
  ['Exclusive owner', q.owner_pid_details?.name && html`<a href=${connectionHref(q.owner_pid_details.name)}>${q.owner_pid_details.name}</a>`],
  ['Policy', q.policy && html`<${PolicyBadges} object=${{ vhost: q.vhost, policy: q.policy }} />`],
  ['Operator policy', q.operator_policy && html`<${PolicyBadges} object=${{ vhost: q.vhost, operator_policy: q.operator_policy }} />`],
];

function Details({ queue: q }) {
  return html`
    <${Card} title="Details">
      <${Facts} items=${facts(q)} />
      <${Settings} title="Arguments" values=${q.arguments} />
      <${Settings} title="Set by policies" values=${q.effective_policy_definition} />
    <//>`;
}

const Settings = ({ title, values }) => Object.keys(values || {}).length > 0 && html`
  <div class="stack tight"><h3>${title}</h3><${Explained} values=${values} /></div>`;

// Each row's label, and the keys of its message count and size.
const amounts = [
  ['Total', 'messages', 'message_bytes'],
  ['Ready', 'messages_ready', 'message_bytes_ready'],
  ['Ready in memory', 'messages_ready_ram'],
  ['Unacked', 'messages_unacknowledged', 'message_bytes_unacknowledged'],
  ['Waiting', 'messages_waiting', 'message_bytes_waiting'],
  ['In memory', 'messages_ram', 'message_bytes_ram'],
  ['Persistent', 'messages_persistent', 'message_bytes_persistent'],
  ['Dead-lettering', 'messages_dlx', 'message_bytes_dlx'],
  ['Paged out', 'messages_paged_out', 'message_bytes_paged_out'],
];

function Amounts({ queue }) {
  const q = { ...queue, messages_waiting: queue.messages_delayed + queue.messages_prepared || undefined };
  const shown = amounts.filter(([, ...keys]) => keys.some((k) => typeof q[k] === 'number'));
  return html`
    <${Card} title="Messages" flush>
      <div class="table-wrap">
        <table>
          <thead><tr>
            <th scope="col"><span class="sr">Kind</span></th><th class="num" scope="col">Messages</th><th class="num" scope="col">Body bytes</th>
          </tr></thead>
          <tbody>
            ${shown.map(([title, messages, size]) => html`
              <tr key=${title}>
                <th scope="row">${title}<${Help} about=${title} /></th><td class="num">${count(q[messages])}</td><td class="num">${size && bytes(q[size])}</td>
              </tr>`)}
            <tr>
              <th scope="row">Queue overhead<${Help} about="Queue overhead" /></th><td></td><td class="num">${bytes(q.memory)}</td>
            </tr>
          </tbody>
        </table>
      </div>
    <//>`;
}
