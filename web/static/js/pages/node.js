/** One node: its resource usage and limits, disk, memory and components. */
import { html } from '../core/dom.js';
import { at, query } from '../core/api.js';
import { may } from '../core/session.js';
import { usePoll } from '../core/poll.js';
import { bytes, byteRate, count, duration, rate } from '../core/format.js';
import { Page, Card, Facts, Fold, Loaded, Note } from '../ui/parts.js';
import { SmallTable } from '../ui/table.js';
import { Chart } from '../ui/chart.js';
import { useRange, RangePick } from '../ui/period.js';
import { Churn } from '../ui/churn.js';
import { useFindings, useNoMajority } from '../ui/findings.js';
import { FindingNotes } from '../ui/finding-notes.js';
import { NodeState, useAbsence } from '../ui/node-state.js';
import { NodeActions } from './node-actions.js';

const milliseconds = (ms) => `${ms < 10 ? ms.toFixed(2) : Math.round(ms)} ms`;

/**
 * The node's resources, each with its limit.
 * @type {[title: string, key: string, meant: string, limit: string, format: (n: number) => string][]}
 */
const used = [
  ['File descriptors', 'fd_used', 'of', 'fd_total', count],
  ['Sockets', 'sockets_used', 'of', 'sockets_total', count],
  ['Memory', 'mem_used', 'of', 'mem_limit', bytes],
  ['Disk free', 'disk_free', 'alarm below', 'disk_free_limit', bytes],
];
// Charts: [title, format, whether the change per second is drawn, [key, label] of each curve].
const storage = [
  ['Disk operations', rate, true, [['io_read_count', 'Reads'], ['io_write_count', 'Writes'], ['io_sync_count', 'Syncs']]],
  ['Disk data', byteRate, true, [['io_read_bytes', 'Read'], ['io_write_bytes', 'Written']]],
  ['Disk latency', milliseconds, false, [['io_read_avg_time', 'Read'], ['io_write_avg_time', 'Write'], ['io_sync_avg_time', 'Sync']]],
];
const runtime = [
  ['Garbage collection', rate, true, [['gc_num', 'Runs']]],
  ['Memory freed', byteRate, true, [['gc_bytes_reclaimed', 'Freed']]],
];

/** @param {{name: string}} props */
export function NodePage({ name }) {
  const range = useRange('node');
  const poll = usePoll(at('nodes', name) + query({ ...range.params('node_stats'), last_known: true }));
  const n = poll.data;
  return html`
    <${Page} title=${name} crumbs=${[['Cluster', '#/cluster']]} tags=${n && html`<${NodeState} node=${n} />`} actions=${html`<${Actions} node=${n} range=${range} />`}>
      <${FindingNotes} about=${(f) => f.node === name && f.subject !== 'queue'} />
      <${Loaded} poll=${poll}>${(node) => (node.running === false ? html`
        <${Absent} name=${name} />
        ${node.last_known && html`<${Resources} node=${node.last_known} past />`}
      ` : html`
        <${Card} title="Details"><${Facts} items=${details(node)} /><//>
        <${Resources} node=${node} />
        <${Charts} id="storage" title="Storage" node=${node} charts=${storage} open />
        <${Churn} rates=${node} />
        <${Memory} name=${name} />
        <${Links} node=${node} />
        <${Charts} id="runtime" title="Runtime" node=${node} charts=${runtime} />
        <${Parts} node=${node} />
      `)}<//>
    <//>`;
}

const absences = {
  down: ['This node is down', 'Queues with a replica in sync on a running node have failed over. Its other durable queues are down until you start it. '
    + 'If it is gone for good, start an empty node with the same name, or remove it from the cluster. The page of each queue that is down says how to bring that queue back, '
    + 'and “amqpd help run/recovery#how-do-i-replace-a-dead-node-or-a-lost-disk” has the steps.'],
  silent: ['This node does not answer', 'It has stopped, or the network is cut. Without a majority, the cluster cannot tell which.'],
  waiting: ['This node waits for a majority', 'It runs, and rejoins when the cluster has a majority.'],
};

function Absent({ name }) {
  const absence = useAbsence(name);
  const [title, text] = absences[absence];
  const noMajority = useNoMajority() && absence === 'down';
  return html`<${Note} tone="bad" title=${title}>${noMajority ? 'It can rejoin only when the cluster has a majority.' : text}<//>`;
}

function Actions({ node: n, range }) {
  const cluster = useFindings().cluster.data;
  const member = cluster?.clustered && cluster.nodes.find((m) => m.name === n?.name);
  return html`
    <${RangePick} range=${range} />
    ${may.administer() && member && html`<${NodeActions} node=${member} />`}`;
}

// withGaps returns the history of a figure. The samples have no memory where the node was down, or had not joined yet. Those
// are gaps, because a line at zero would suggest a full disk.
function withGaps(node, key) {
  const details = node[`${key}_details`];
  const isAbsent = (i) => node.mem_used_details?.samples?.[i]?.sample === 0;
  const samples = details?.samples?.map((s, i) => (isAbsent(i) ? { timestamp: s.timestamp, sample: 0, gap: true } : s));
  return details && { ...details, samples };
}

// Resources draws the charts of what a node uses. With past the node is down, and has no present values.
const Resources = ({ node, past }) => html`
  <div class="grid three">
    ${used.filter(([, key]) => node[key] !== undefined).map((row) => html`<${Used} key=${row[1]} node=${node} row=${row} past=${past} />`)}
  </div>`;

function Used({ node, past, row: [title, key, words, limit, format] }) {
  const bound = typeof node[limit] === 'number' ? `, ${words} ${format(node[limit])}` : '';
  const series = [{ label: title, details: withGaps(node, key), now: past ? null : node[key], low: key === 'disk_free' }];
  return html`<${Chart} id=${`node.${key}`} title=${title + bound} format=${format} series=${series} />`;
}

const announced = (n) => n.applications?.find((a) => a.name === 'rabbit')?.version;

const details = (n) => [
  ['Version', n.amqpd_version && `amqpd ${n.amqpd_version}`], ['Compatible with', announced(n) && `RabbitMQ ${announced(n)}`],
  ['Uptime', duration(n.uptime)], ['Processors', count(n.processors)], ['PID', n.os_pid],
  ['Net tick time', n.net_ticktime && `${n.net_ticktime} s`], ['Data directory', html`<code>${n.db_dir}</code>`],
  ['Settings from', [].concat(n.config_files || []).join(', ')], ['Log', [].concat(n.log_files || []).join(', ')],
];

function seriesOf(node, key, label, rates) {
  const details = node[`${key}_details`];
  return { label, details, rates, now: rates ? details?.rate : node[key] };
}

function Charts({ id, title, node, charts, open = false }) {
  const present = charts.filter(([, , , keys]) => keys.some(([k]) => node[`${k}_details`]));
  return present.length > 0 && html`
    <${Fold} id=${`node.${id}`} title=${title} open=${open}>
      <div class="grid three">${present.map(([label, format, rates, keys]) => html`
        <${Chart} key=${label} id=${`node.${label}`} title=${label} format=${format} series=${keys.map(([k, text]) => seriesOf(node, k, text, rates))} />`)}
      </div>
    <//>`;
}

const totalNames = { erlang: 'in use', rss: 'resident' };
const coloured = 8; // memory categories that get a colour

function Memory({ name }) {
  const poll = usePoll(`${at('nodes', name)}/memory`, { once: true });
  const memory = poll.data?.memory;
  if (!memory || typeof memory !== 'object') return null;
  const rows = Object.entries(memory).filter(([k, v]) => typeof v === 'number' && v > 0 && k !== 'total').sort((a, b) => b[1] - a[1]);
  const sum = rows.reduce((all, [, v]) => all + v, 0) || 1;
  const totals = typeof memory.total === 'object' ? Object.entries(memory.total).map(([k, v]) => `${bytes(v)} ${totalNames[k] || k}`) : [bytes(memory.total)];
  const colour = (i) => ({ background: `var(--chart-${i + 1})` });
  return html`
    <${Fold} id="node.memory" title="Memory details" side=${html`<button type="button" class="btn quiet small" onClick=${poll.again}>Refresh</button>`}>
      <p class="muted">${totals.join(', ')}</p>
      <div class="bigmeter" aria-hidden="true">
        ${rows.slice(0, coloured).map(([k, v], i) => html`<i key=${k} title=${k} style=${{ width: `${(v / sum) * 100}%`, ...colour(i) }}></i>`)}
      </div>
      <dl class="facts">${rows.map(([k, v], i) => html`
        <div key=${k}>
          <dt class="row tight">${i < coloured && html`<i class="dot" style=${colour(i)}></i>`}${k.replaceAll('_', ' ')}</dt><dd>${bytes(v)}</dd>
        </div>`)}</dl>
    <//>`;
}

const linkColumns = [
  { id: 'name', label: 'Node', cell: (l) => l.name },
  { id: 'local', label: 'Local address', cell: (l) => `${l.sock_addr}:${l.sock_port}` },
  { id: 'peer', label: 'Remote address', cell: (l) => `${l.peer_addr}:${l.peer_port}` },
  { id: 'recv', label: 'Received', num: true, cell: (l) => byteRate(l.stats?.recv_bytes_details?.rate) },
  { id: 'send', label: 'Sent', num: true, cell: (l) => byteRate(l.stats?.send_bytes_details?.rate) },
];

const Links = ({ node: { cluster_links: links } }) => links?.length > 0 && html`
  <${Fold} id="node.links" title="Links to other nodes" count=${links.length} flush>
    <${SmallTable} label="Cluster links" columns=${linkColumns} rows=${links} keyOf=${(l) => l.name} stacks />
  <//>`;

const partColumns = [
  { id: 'name', label: 'Name', by: (p) => p.name, cell: (p) => p.name },
  { id: 'version', label: 'Version', cell: (p) => p.version },
  { id: 'description', label: 'Description', cell: (p) => html`<span class="clip">${p.description}</span>` },
];

function Parts({ node }) {
  const plugins = (node.enabled_plugins || []).map((p) => ({ name: p, ...(node.applications || []).find((a) => a.name === p) }));
  const lists = [['Plugins', plugins], ['Exchange types', node.exchange_types], ['Login mechanisms', node.auth_mechanisms]];
  return html`
    <${Fold} id="node.parts" title="Capabilities" open=${false}>
      <div class="grid two">${lists.filter(([, rows]) => rows?.length).map(([title, rows]) => html`
        <${Card} key=${title} title=${title} flush><${SmallTable} label=${title} columns=${partColumns} rows=${rows} keyOf=${(r) => r.name} /><//>`)}
      </div>
    <//>`;
}
