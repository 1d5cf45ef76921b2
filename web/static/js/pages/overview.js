/** The start page: warnings, totals, rates, nodes, churn and ports. */
import { html } from '../core/dom.js';
import { query } from '../core/api.js';
import { may } from '../core/session.js';
import { usePoll } from '../core/poll.js';
import { href } from '../core/router.js';
import { group } from '../core/group.js';
import { count, duration, plural, rate, short } from '../core/format.js';
import { Page, Card, Fold, Note, Loaded, Badge } from '../ui/parts.js';
import { Used, Memory, Disk, NodeName } from '../ui/used.js';
import { NodeState } from '../ui/node-state.js';
import { Kpi } from '../ui/kpi.js';
import { SmallTable } from '../ui/table.js';
import { RangePick, useRange } from '../ui/period.js';
import { Churn } from '../ui/churn.js';
import { QueuedChart, RatesChart } from '../ui/rates.js';
import { reset } from '../ui/reset.js';
import { useScope } from '../ui/shell.js';
import { FindingNote, isBanner, pageOf } from '../ui/finding-notes.js';
import { useFindings } from '../ui/findings.js';
import { ClientURLs } from '../ui/client-urls.js';
import { InDelayedExchanges } from '../ui/usage.js';
import { Standbys } from '../ui/standbys.js';

/** The page. */
export function Overview() {
  const range = useRange('overview');
  const poll = usePoll('/overview' + query(range.params('lengths', 'msg_rates', 'data_rates')));
  return html`
    <${Page} title="Overview" actions=${html`<${RangePick} range=${range} />`}>
      <${Loaded} poll=${poll}>${(o) => html`
        <${Warnings} />
        ${o.listeners && isUnused(o) && html`<${FirstClient} />`}
        <${Totals} overview=${o} />
        <div class="grid two"><${QueuedChart} id="overview" object=${withoutStreams(o.queue_totals)} /><${RatesChart} id="overview" stats=${o.message_stats} /></div>
        ${may.monitor() && html`<${Nodes} /><${Standbys} />`}
        <${Churn} rates=${o.churn_rates} />
        ${o.listeners && html`<${Ports} overview=${o} />`}
      `}<//>
    <//>`;
}

const isUnused = ({ object_totals: totals }) => totals?.connections === 0 && totals.queues === 0;

// FirstClient says what to do next while the figures below it are all zero.
function FirstClient() {
  const { vhost, vhosts } = useScope();
  return vhosts.length > 0 && html`
    <${Card} title="Connect a client" lead="No client is connected, and there are no queues yet.">
      <${ClientURLs} vhost=${vhost || vhosts[0]} />
      ${may.administer() && html`<p>Give each application its own user. <a class="underlined" href="#/users">Add a user</a>, and the console shows its complete URL.</p>`}
    <//>`;
}

// withoutStreams takes what streams retain out of the ready messages, where the API counts it as RabbitMQ does.
function withoutStreams(totals) {
  const { messages_ready_details: ready, messages_in_streams_details: kept } = totals || {};
  if (!kept) return totals || {};
  const samples = ready.samples?.map((s, i) => {
    const sample = s.sample - kept.samples[i].sample;
    const inStreams = kept.samples[i].peak ?? kept.samples[i].sample;
    return { ...s, sample, peak: s.peak && Math.max(sample, s.peak - inStreams) };
  });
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
      <div class="counts">${objects.filter(([one]) => t[`${one}s`] !== undefined).map(([one, to]) => html`
        <${to ? 'a' : 'div'} key=${one} href=${to}><b>${count(t[`${one}s`])}</b> ${t[`${one}s`] === 1 ? one : `${one}s`}<//>`)}</div>
      ${!may.monitor() && html`<p class="muted small">These figures cover only your own connections, and the virtual hosts that you may use.</p>`}
      <${Uncounted} />
      <${InDelayedExchanges} />
    </div>`;
}

// Uncounted warns that the totals lack the queues of a node that is down.
function Uncounted() {
  const { cluster, report } = useFindings();
  const down = cluster.data?.queues_down ?? report.data?.kinds.queue_down;
  return down > 0 && html`<p class="muted small">These totals lack the messages of ${plural(down, 'unavailable queue')}.</p>`;
}

function Warnings() {
  const { down } = useScope();
  return html`
    <${MostUrgent} />
    ${down.map(({ vhost, node, state }) => html`
      <${Note} key=${`${vhost} ${node}`} tone="bad" title=${`The virtual host “${vhost}” is not running on ${node}: it is ${state}`}>
        Clients cannot use it there. See the node’s log for the cause; ${may.administer()
    ? html`restart it <a href=${href(['vhosts', vhost])}>on its page</a>.`
    : 'an administrator can restart it.'}
      <//>`)}`;
}

const runs = (node) => node.running !== false;

const nodeColumns = [
  { id: 'name', label: 'Name', by: (n) => n.name, cell: (n) => html`<${NodeName} name=${n.name} version=${n.amqpd_version} />` },
  { id: 'state', label: 'State', cell: (n) => html`<${NodeState} node=${n} />` },
  { id: 'mem', label: 'Memory', cell: (n) => runs(n) && html`<${Memory} node=${n} />` },
  { id: 'disk', label: 'Disk', cell: (n) => runs(n) && html`<${Disk} node=${n} />` },
  { id: 'fd', label: 'File descriptors', cell: (n) => runs(n) && html`<${Used} label="File descriptors used" used=${n.fd_used} limit=${n.fd_total} />` },
  {
    id: 'sockets', label: 'Sockets',
    cell: (n) => n.sockets_used !== undefined && html`<${Used} label="Sockets used" used=${n.sockets_used} limit=${n.sockets_total} />`,
  },
  { id: 'uptime', label: 'Uptime', num: true, by: (n) => n.uptime, cell: (n) => duration(n.uptime) },
];

const resetAll = html`<button type="button" class="btn quiet small" onClick=${reset}>Reset statistics</button>`;

function Nodes() {
  const poll = usePoll('/nodes');
  return html`
    <${Fold} id="nodes" title="Nodes" count=${poll.data?.length} flush side=${may.administer() && resetAll}>
      <${Loaded} poll=${poll}>${(nodes) => html`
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

const mostKinds = 3;

// MostUrgent shows the first finding of the worst kinds. Of the info findings it shows only those about usage, which explain the totals.
function MostUrgent() {
  const { active, report } = useFindings();
  const { several } = useScope();
  const notable = active.filter((f) => !isBanner(f) && (f.severity !== 'info' || pageOf(f) === 'usage'));
  const firsts = [...group(notable, (f) => f.kind, (f) => f).values()].map(([first]) => first);
  const title = (f) => {
    const notices = f.severity === 'info' ? 0 : report.data.notices?.[f.kind] ?? 0;
    const others = report.data.kinds[f.kind] - notices - 1;
    const where = f.name && f.vhost && (several || f.vhost !== '/') && ` in ${f.vhost}`;
    return html`<a href="#/health">${f.heading}${f.name && `: ${f.name}`}${where}${others > 0 && (f.name ? ` and ${count(others)} more` : `: ${count(others + 1)}`)}</a>`;
  };
  return firsts.length > 0 && html`
    <div class="stack tight urgent">
      ${firsts.slice(0, mostKinds).map((f) => html`<${FindingNote} key=${f.id} finding=${f} title=${title(f)} />`)}
      ${firsts.length > mostKinds && html`<a class="small" href="#/health">${plural(firsts.length - mostKinds, 'more kind')} of problem</a>`}
    </div>`;
}
