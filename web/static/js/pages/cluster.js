/** The cluster: each node's state, role and queues, the impact of losing it, and the actions on it. */
import { html, cx, useEffect } from '../core/dom.js';
import { put } from '../core/api.js';
import { may } from '../core/session.js';
import { usePoll, refresh } from '../core/poll.js';
import { href } from '../core/router.js';
import { bytes, count, elapsed, time } from '../core/format.js';
import { Page, Card, Facts, Fold, Loaded, Note, Badge, Tile } from '../ui/parts.js';
import { Form, Field, useForm } from '../ui/forms.js';
import { SmallTable } from '../ui/table.js';
import { Memory, Disk, NodeName } from '../ui/used.js';
import { say } from '../ui/dialog.js';
import { FindingNotes, pageOf } from '../ui/finding-notes.js';
import { useFindings } from '../ui/findings.js';
import { NodeState } from '../ui/node-state.js';
import { Standbys } from '../ui/standbys.js';
import { Failovers } from '../ui/failovers.js';
import { zoneTitle } from '../domain/zones.js';
import { NodeActions, RebalanceButton } from './node-actions.js';

/** The page. */
export function Cluster() {
  const name = usePoll(may.administer() ? '/cluster-name' : null);
  const { cluster } = useFindings();
  const nodes = usePoll(may.monitor() ? '/nodes' : null);
  return html`
    <${Page} title="Cluster" lead="The nodes, and what depends on each of them."
      actions=${may.administer() && cluster.data?.clustered && html`<${RebalanceButton} />`}>
      ${!may.monitor() && html`
        <${Note} title="This page needs the tag “monitoring”" action=${html`<a class="btn small" href="#/health">See Health</a>`}>
          An administrator can add it on the Users page. Health shows what is wrong with your own queues.
        <//>`}
      ${may.monitor() && html`<${Loaded} poll=${cluster}>${(c) => html`<${Members} cluster=${c} nodes=${nodes.data || []} />`}<//>`}
      ${may.monitor() && html`<${Standbys} />`}
      <${Failovers} />
      ${name.data && html`<${Rename} current=${name.data.name} />`}
    <//>`;
}

function Members({ cluster: c, nodes }) {
  const uses = new Map(nodes.map((n) => [n.name, n]));
  const rows = c.nodes.map((n) => ({ ...n, uses: uses.get(n.name) || {} }));
  const shown = may.administer() && c.clustered ? [...columns, actions] : columns;
  const here = c.nodes.filter((n) => n.running).length;
  const groups = c.zones?.length
    ? c.zones.map((z) => ({ title: zoneTitle(z), lead: `If lost: ${z.impact}.`, rows: rows.filter((n) => z.nodes.includes(n.name)) }))
    : [{ title: 'Nodes', rows }];
  return html`
    <${FindingNotes} about=${(f) => pageOf(f) === 'cluster'} />
    ${!c.clustered && html`
      <${Note} title="This node is not in a cluster">Start it with cluster-listen and cluster-secret to make it the first node of a cluster. It keeps all its data.<//>`}
    <div class="tiles">
      <${Tile} value=${`${count(here)} of ${count(c.nodes.length)}`} label="nodes up" tone=${here < c.nodes.length ? 'bad' : ''} />
      <${Tile} value=${c.queues} label="queues" href=${queuesWith({})} />
      <${Tile} value=${c.queues_down} label="queues unavailable" tone=${c.queues_down ? 'bad' : ''} href=${queuesWith({ state: 'unavailable' })} />
      ${c.queues_unconfirmed > 0 && html`
        <${Tile} value=${c.queues_unconfirmed} label="queues that cannot confirm" tone="bad" />`}
      <${Tile} value=${c.queues_unprotected} label="queues without a synced replica" href=${queuesWith({ replicas: 'unprotected' })} />
    </div>
    ${groups.map((g) => html`
      <${Card} key=${g.title} title=${g.title} lead=${g.lead} flush>
        <${SmallTable} label=${g.title} columns=${shown} rows=${g.rows} keyOf=${(n) => n.name} stacks />
      <//>`)}
    ${c.clustered && html`<${Raft} cluster=${c} />`}`;
}

// queuesWith links to the queues behind a count. The counts cover all virtual hosts, whichever the top bar has.
const queuesWith = (filters) => href(['queues'], { everywhere: 1, ...filters });

const Counted = ({ n, what, filters }) => (n > 0
  ? html`<a class="counted" href=${queuesWith(filters)} aria-label=${`${count(n)} ${what}`} title=${`Queues ${what}`}>${count(n)}</a>`
  : count(n));

const columns = [
  { id: 'name', label: 'Name', by: (n) => n.name, cell: (n) => html`<${NodeName} name=${n.name} version=${n.version} />` },
  { id: 'state', label: 'State', by: (n) => n.running, cell: (n) => html`<${Standing} node=${n} />` },
  { id: 'part', label: 'Role', cell: (n) => html`<${Parts} node=${n} />` },
  {
    id: 'leads', label: 'Leaders', num: true, by: (n) => n.queues_led,
    cell: (n) => html`<${Counted} n=${n.queues_led} what=${`led by ${n.name}`} filters=${{ leader: n.name }} />`,
  },
  {
    id: 'copies', label: 'Replicas', num: true, by: (n) => n.copies_in_sync,
    cell: (n) => html`<${Counted} n=${n.copies_in_sync} what=${`in sync on ${n.name}`} filters=${{ in_sync_on: n.name }} />
      ${n.copies_behind > 0 && html`<span class="sub">${count(n.copies_behind)} behind</span>`}`,
  },
  { id: 'loss', label: 'Impact if lost', by: (n) => n.queues_alone, cell: (n) => html`<span class=${cx('impact', !n.impact && 'muted')}>${n.impact || 'none'}</span>` },
  { id: 'mem', label: 'Memory', cell: (n) => n.running && n.uses.mem_used !== undefined && html`<${Memory} node=${n.uses} />` },
  { id: 'disk', label: 'Disk', cell: (n) => n.running && n.uses.mem_used !== undefined && html`<${Disk} node=${n.uses} />` },
];
const actions = { id: 'act', label: '', act: true, cell: (n) => html`<${NodeActions} node=${n} small />` };

// Standing shows a node's state and its duration.
const Standing = ({ node: n }) => html`
  <span title=${n.since && `Since ${time(n.since)}`}><${NodeState} node=${n} />
    ${n.since && !n.waiting && html`<span class="sub">for ${elapsed(n.since)}</span>`}</span>`;

const parts = [
  ['leader', 'leader', 'The Raft leader, which orders changes to definitions'], ['voter', 'voter', 'Counts towards the majority'],
  ['witness', 'witness', 'Votes, but holds no queues'], ['draining', 'draining', 'Gets no new queues or replicas'],
  ['leaving', 'being removed', 'Its queues are moving to other nodes'], ['self', 'this node', 'The node that serves this page'],
];

const tones = { leader: 'accent', draining: 'warn', leaving: 'warn' };

const Parts = ({ node: n }) => html`
  <span class="badges roles">${parts.filter(([key]) => n[key]).map(([key, word, title]) => html`
    <${Badge} key=${key} title=${title} tone=${tones[key]}>${word}<//>`)}</span>`;

const Raft = ({ cluster: c }) => html`
  <${Fold} id="cluster.agreement" title="Raft" open=${false}>
    <${Facts} items=${[
    ['Leader', c.leader], ['Term', count(c.term)], ['Last index', count(c.last_index)], ['Commit index', count(c.committed_index)],
    ['Applied index', count(c.applied_index)], ['Snapshot index', count(c.snapshot_index)], ['Log size', bytes(c.log_size)],
  ]} />
  <//>`;

function Rename({ current }) {
  const [f, on] = useForm({ name: current });
  useEffect(() => on('name')(current), [current]);
  const send = async () => {
    await put('/cluster-name', { name: f.name });
    say(`Cluster renamed to “${f.name}”`);
    refresh();
  };
  return html`
    <${Card} title="Change name" lead="Clients and tools show this name. Federation names its upstream queues after it, and detects loops by it.">
      <${Form} send=${send} button="Change name" label="Change name" disabled=${f.name === current || f.name === ''}>
        <${Field} label="Name" value=${f.name} set=${on('name')} required />
      <//>
    <//>`;
}
