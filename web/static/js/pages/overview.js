/** The start page: warnings, totals, rates, nodes, churn and ports. */
import { html, cx } from '../core/dom.js';
import { query } from '../core/api.js';
import { may } from '../core/session.js';
import { usePoll } from '../core/poll.js';
import { href } from '../core/router.js';
import { count, duration, plural, rate, short } from '../core/format.js';
import { Page, Card, Fold, Note, Loaded, Badge, State } from '../ui/parts.js';
import { Used, Memory, Disk, NodeName } from '../ui/used.js';
import { Kpi } from '../ui/kpi.js';
import { SmallTable } from '../ui/table.js';
import { RangePick, useRange } from '../ui/chart.js';
import { Churn } from '../ui/churn.js';
import { QueuedChart, RatesChart } from '../ui/rates.js';
import { reset } from '../ui/reset.js';
import { useScope } from '../ui/shell.js';
import { Unroutable } from '../ui/alarms.js';
import { useFindings } from '../ui/findings.js';
import { UsageNotes, InDelayedExchanges } from '../ui/usage.js';
import { Icon } from '../ui/icons.js';
import { kinds } from '../domain/problems.js';

/** The page. */
export function Overview() {
  const range = useRange('overview');
  const poll = usePoll('/overview' + query(range.params('lengths', 'msg_rates', 'data_rates')));
  return html`
    <${Page} title="Overview" actions=${html`<${HealthLink} /><${RangePick} range=${range} />`}>
      <${Loaded} poll=${poll}>${(o) => html`
        <${Warnings} overview=${o} />
        <${Totals} overview=${o} />
        <div class="grid two"><${QueuedChart} id="overview" object=${withoutStreams(o.queue_totals)} /><${RatesChart} id="overview" stats=${o.message_stats} /></div>
        ${may.monitor() && html`<${Nodes} />`}
        <${Churn} rates=${o.churn_rates} />
        ${o.listeners && html`<${Ports} overview=${o} />`}
      `}<//>
    <//>`;
}

// withoutStreams takes what streams retain out of the ready messages, where the API counts it as RabbitMQ does.
function withoutStreams(totals) {
  const { messages_ready_details: ready, messages_in_streams_details: kept } = totals || {};
  if (!kept) return totals || {};
  const samples = ready.samples?.map((s, i) => ({ ...s, sample: s.sample - kept.samples[i].sample }));
  return { ...totals, messages_ready: totals.messages_ready - totals.messages_in_streams, messages_ready_details: { rate: ready.rate - kept.rate, samples } };
}

// The object kinds that are counted, with the links to their lists.
const objects = [
  ['connection', '#/connections'], ['channel', '#/channels'], ['exchange', '#/exchanges'], ['queue', '#/queues'], ['consumer'],
];

function Totals({ overview: o }) {
  const t = o.object_totals || {};
  const q = withoutStreams(o.queue_totals);
  const s = o.message_stats || {};
  return html`
    <div class="stack tight">
      <div class="kpis">
        <${Kpi} label="messages ready" value=${short(q.messages_ready)} details=${q.messages_ready_details} colour=${1} />
        <${Kpi} label="unacknowledged" value=${short(q.messages_unacknowledged)} details=${q.messages_unacknowledged_details} colour=${2} />
        <${Kpi} label="published" value=${rate(s.publish_details?.rate ?? 0)} details=${s.publish_details} rates colour=${5} />
        <${Kpi} label="delivered" value=${rate(s.deliver_get_details?.rate ?? 0)} details=${s.deliver_get_details} rates colour=${3} />
      </div>
      <div class="counts">${objects.map(([one, to]) => html`
        <${to ? 'a' : 'div'} key=${one} href=${to}><b>${count(t[`${one}s`])}</b> ${t[`${one}s`] === 1 ? one : `${one}s`}<//>`)}</div>
      <${Uncounted} />
      <${InDelayedExchanges} usage=${useFindings().usage} />
    </div>`;
}

// Uncounted warns that the totals lack the queues of a node that is down.
function Uncounted() {
  const down = useFindings().cluster.data?.queues_down;
  return down > 0 && html`<p class="muted small">These totals lack the messages of ${plural(down, 'unavailable queue')}.</p>`;
}

function Warnings({ overview: o }) {
  const { down } = useScope();
  return html`
    <${Unroutable} stats=${o.message_stats} />
    ${down.map(({ vhost, node, state }) => html`
      <${Note} key=${`${vhost} ${node}`} tone="bad" title=${`The virtual host “${vhost}” is not running on ${node}: it is ${state}`}>
        Clients cannot use it there. See the node’s log for the cause; ${may.administer()
    ? html`restart it <a href=${href(['vhosts', vhost])}>on its page</a>.`
    : 'an administrator can restart it.'}
      <//>`)}
    <${UsageNotes} usage=${useFindings().usage} />
    ${o.disable_stats && html`<${Note} tone="warn" title="Statistics are off">The node does not collect them, so rates and charts stay empty.<//>`}
    ${o.rates_mode === 'none' && html`<${Note} tone="warn" title="Message rates are off">The node collects counts but no rates.<//>`}
    ${o.statistics_db_event_queue > 1000 && html`
      <${Note} tone="warn" title="Statistics are delayed">
        ${count(o.statistics_db_event_queue)} events are waiting to be processed, so this page is out of date.
      <//>`}`;
}

const runs = (node) => node.running !== false;

const nodeColumns = [
  { id: 'name', label: 'Name', by: (n) => n.name, cell: (n) => html`<${NodeName} name=${n.name} version=${n.amqpd_version} />` },
  { id: 'state', label: 'State', cell: (n) => html`<${State} state=${!runs(n) ? 'down' : n.being_drained ? 'draining' : 'running'} />` },
  { id: 'mem', label: 'Memory', cell: (n) => runs(n) && html`<${Memory} node=${n} />` },
  { id: 'disk', label: 'Disk', cell: (n) => runs(n) && html`<${Disk} node=${n} />` },
  { id: 'fd', label: 'File descriptors', cell: (n) => runs(n) && html`<${Used} label="File descriptors used" used=${n.fd_used} limit=${n.fd_total} />` },
  {
    id: 'sockets', label: 'Sockets',
    cell: (n) => n.sockets_used !== undefined && html`<${Used} label="Sockets used" used=${n.sockets_used} limit=${n.sockets_total} />`,
  },
  { id: 'uptime', label: 'Uptime', num: true, by: (n) => n.uptime, cell: (n) => duration(n.uptime) },
];

const resetAll = html`<button type="button" class="btn quiet small" onClick=${() => reset('/reset', 'all nodes')}>Reset statistics</button>`;

// Disagreements warns if nodes cannot reach each other, or differ in net_ticktime.
function Disagreements({ nodes }) {
  const split = nodes.filter((n) => n.partitions?.length > 0);
  const times = new Set(nodes.map((n) => n.net_ticktime).filter((t) => t !== undefined));
  return html`
    ${split.length > 0 && html`
      <${Note} tone="bad" title="Network partition">
        ${split.map((n) => `${n.name} cannot reach ${n.partitions.join(', ')}`).join('; ')}. Repair the network; the nodes reconnect automatically.
      <//>`}
    ${times.size > 1 && html`
      <${Note} tone="warn" title="The nodes differ in net_ticktime">
        They keep the exclusive and non-durable queues of an unresponsive node for different times. Give all of them the same value.
      <//>`}`;
}

function Nodes() {
  const poll = usePoll('/nodes');
  return html`
    <${Fold} id="nodes" title="Nodes" count=${poll.data?.length} flush side=${may.administer() && resetAll}>
      <${Loaded} poll=${poll}>${(nodes) => html`
        <${Disagreements} nodes=${nodes} />
        <${SmallTable} label="Nodes" columns=${nodeColumns} rows=${nodes} keyOf=${(n) => n.name} stacks />`}<//>
    <//>`;
}

const no = html`<span class="muted">no</span>`;

const listenerColumns = [
  { id: 'protocol', label: 'Protocol', by: (l) => l.protocol, cell: (l) => l.protocol },
  { id: 'node', label: 'Node', by: (l) => l.node, cell: (l) => l.node },
  { id: 'ip', label: 'Bound to', cell: (l) => l.ip_address },
  { id: 'port', label: 'Port', num: true, by: (l) => l.port, cell: (l) => l.port },
  { id: 'tls', label: 'TLS', cell: (l) => (/ssl|https/.test(l.protocol) || l.tls ? html`<${Badge} tone="ok">TLS<//>` : no) },
];
const contextColumns = [
  { id: 'description', label: 'Context', cell: (c) => c.description },
  { id: 'node', label: 'Node', cell: (c) => c.node },
  { id: 'ip', label: 'Bound to', cell: (c) => c.ip },
  { id: 'port', label: 'Port', num: true, cell: (c) => c.port },
  { id: 'ssl', label: 'TLS', cell: (c) => (c.protocol === 'https' || c.ssl === true ? 'yes' : no) },
  { id: 'path', label: 'Path', cell: (c) => html`<code>${c.path}</code>` },
];

function Ports({ overview: o }) {
  return html`
    <${Fold} id="ports" title="Ports and contexts" open=${false}>
      <div class="grid two">
        <${Card} title="Listening ports" flush>
          <${SmallTable} label="Listening ports" columns=${listenerColumns} rows=${o.listeners}
            keyOf=${(l) => `${l.node} ${l.protocol} ${l.ip_address} ${l.port}`} />
        <//>
        <${Card} title="Web contexts" flush>
          <${SmallTable} label="Web contexts" columns=${contextColumns} rows=${o.contexts || []}
            keyOf=${(c) => `${c.node} ${c.description} ${c.port}`} />
        <//>
      </div>
    <//>`;
}

// HealthLink leads to the Health page, if there are problems. It is in the page header, so it does not shift the layout.
function HealthLink() {
  const serious = (useFindings().queues.found || []).filter((f) => f.problem.tone !== 'info');
  if (serious.length === 0) return null;
  const worst = serious[0];
  const others = serious.filter((f) => f.problem.id === worst.problem.id).length - 1;
  return html`
    <a class=${cx('btn alarm', worst.problem.tone)} href="#/health" title=${`Most urgent: ${worst.queue.name}. ${worst.problem.title}.`}>
      <${Icon} name="warn" /><span>${kinds[worst.problem.id][0]}: <span class="clip">${worst.queue.name}</span>${others > 0 && ` and ${count(others)} more`}</span></a>`;
}
