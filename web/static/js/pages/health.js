/** Problems with queues, links and nodes, worst first, each with advice. */
import { html, useState } from '../core/dom.js';
import { may } from '../core/session.js';
import { usePoll } from '../core/poll.js';
import { queueHref, messagesHref } from '../core/router.js';
import { count } from '../core/format.js';
import { Page, Card, Facts, Tile, Note, Loading, Empty, ErrorNote, Badge } from '../ui/parts.js';
import { Icon } from '../ui/icons.js';
import { useFindings } from '../ui/findings.js';
import { Unroutable, NodeNotes } from '../ui/alarms.js';
import { Timeline } from '../ui/timeline.js';
import { UsageNotes } from '../ui/usage.js';
import { UnroutableKeys } from '../ui/unroutable.js';
import { isShovel, nameOf, troubleOf } from '../domain/links.js';
import { kinds } from '../domain/problems.js';
import { zoneTitle, zoneLoss } from '../domain/zones.js';
import { useScope } from '../ui/shell.js';

const few = 5; // findings listed per kind at first
const most = 200; // findings listed per kind when expanded

/** The page. */
export function Health() {
  const { several } = useScope();
  const { queues: state, links, usage, counts, cluster } = useFindings();
  const nodes = usePoll(may.monitor() ? '/nodes' : null);
  const stats = usePoll('/overview?columns=message_stats').data?.message_stats;
  const unroutable = usePoll('/unroutable').data;
  const found = groups(state.found || []);
  const ofTone = (tone) => html`
    <${NodeNotes} tone=${tone} />
    <${UsageNotes} usage=${usage} tone=${tone} />
    ${found.filter((g) => g.tone === tone).map((g) => html`<${Group} key=${g.id} group=${g} several=${several} />`)}`;
  return html`
    <${Page} title="Health" lead="Problems with queues, links and nodes, most urgent first, and how to fix them.">
      ${state.error && html`<${ErrorNote} error=${state.error} />`}
      ${!state.found && !state.error && html`<${Loading} what="Checking the queues" />`}
      ${state.found && html`
        <div class="tiles">
          <${Tile} value=${state.seen} label="queues checked" />
          <${Tile} value=${counts.bad} label="urgent" tone=${counts.bad ? 'bad' : ''} />
          <${Tile} value=${counts.warn} label="warnings" tone=${counts.warn ? 'warn' : ''} />
          <${Tile} value=${counts.info} label="notices" />
        </div>
        ${state.found.length + counts.bad + counts.warn === 0 && html`
          <${Card}><${Empty} icon="ok" title="All queues are healthy">Messages are being consumed, replicas are in sync, and no limit is reached.<//><//>`}`}
      ${ofTone('bad')}
      <${Links} links=${links} several=${several} />
      ${ofTone('warn')}
      ${(nodes.data || []).map((n) => html`<${FewFiles} key=${n.name} node=${n} />`)}
      ${(nodes.data || []).map((n) => html`<${ClockSkew} key=${n.name} node=${n} />`)}
      <${Unroutable} stats=${stats} late />
      <${UnroutableKeys} rows=${unroutable?.slice(0, 2 * few)} />
      ${ofTone('info')}
      ${state.seen < state.total && html`
        <p class="muted">
          ${count(state.seen)} of ${count(state.total)} queues were checked: the longest, and those that are down or lose messages.
          The others are empty or small.
        </p>`}
      ${cluster.data?.zones?.length > 0 && html`
        <${Card} title="If a zone is lost"><${Facts} items=${cluster.data.zones.map((z) => [zoneTitle(z), zoneLoss(z)])} /><//>`}
      <${Timeline} />
    <//>`;
}

// groups groups findings by kind. They arrive sorted, so the worst kind comes first.
function groups(found) {
  const byId = new Map();
  for (const { queue, problem } of found) {
    if (!byId.has(problem.id)) byId.set(problem.id, { id: problem.id, tone: problem.tone, items: [] });
    byId.get(problem.id).items.push({ queue, problem });
  }
  return [...byId.values()];
}

const icons = { bad: 'warn', warn: 'warn', info: 'info' };

// Group shows the advice once if it is the same for all findings.
function Group({ group: { id, tone, items }, several }) {
  const [all, setAll] = useState(false);
  const advice = new Set(items.map((i) => i.problem.next));
  const shown = items.slice(0, all ? most : few);
  const left = items.length - shown.length;
  return html`
    <section class=${`card findings ${tone}`} aria-label=${kinds[id][0]}>
      <header>
        <${Icon} name=${icons[tone]} /><h2 class="grow">${kinds[id][0]} <span class="count">${count(items.length)}</span></h2>
        ${advice.size === 1 && html`<p>${[...advice][0]}</p>`}
      </header>
      <ul>${shown.map(({ queue, problem }) => html`
        <${Finding} key=${`${queue.vhost} ${queue.name}`} queue=${queue} several=${several}
          words=${advice.size > 1 ? `${problem.title}. ${problem.next}` : `${problem.title}.`} />`)}</ul>
      ${left > 0 && html`
        <p class="pad"><button type="button" class="btn quiet small edge" onClick=${() => setAll(true)} disabled=${all}>
          ${all ? `and ${count(left)} more` : `Show ${count(Math.min(items.length, most) - shown.length)} more`}</button></p>`}
    </section>`;
}

const Finding = ({ queue: q, words, several }) => html`
  <li>
    <div class="grow">
      <p><a class="strong break" href=${queueHref(q.vhost, q.name)}>${q.name}</a> ${several && html`<${Badge}>${q.vhost}<//>`}</p>
      <p class="muted small break">${words}</p>
    </div>
    ${q.messages > 0 && html`<a class="btn small" href=${messagesHref(q)}>Messages</a>`}
  </li>`;

const Links = ({ links, several }) => links.length > 0 && html`
  <section class="card findings bad" aria-label="Links that move no messages">
    <header>
      <${Icon} name="warn" /><h2 class="grow">Links that move no messages <span class="count">${count(links.length)}</span></h2>
      <p>Their messages wait at the source. Check the address, the login and the other broker.</p>
    </header>
    <ul>${links.slice(0, few).map((l) => html`
      <li><div class="grow">
        <p>${isShovel(l) ? 'Shovel' : 'Federation of'} <a class="strong break" href="#/links">${nameOf(l)}</a> ${several && html`<${Badge}>${l.vhost}<//>`}</p>
        <p class="muted small break">${troubleOf(l)}</p>
      </div></li>`)}</ul>
  </section>`;

const FewFiles = ({ node: n }) => n.fd_used > n.fd_total * 0.9 && html`
  <${Note} tone="warn" title=${`${n.name} is running out of file descriptors`}>
    ${count(n.fd_used)} of ${count(n.fd_total)} are used; connections are refused when none are left. Raise the service’s limit.
  <//>`;

const ClockSkew = ({ node: n }) => Boolean(n.clock_skew) && html`
  <${Note} tone="warn" title=${`The clock of ${n.name} is ${count(Math.abs(n.clock_skew) / 1000)} s ${n.clock_skew > 0 ? 'ahead' : 'behind'}`}>
    A restart or a failover can shift TTLs and delays by that much. Check the time service of each node.
  <//>`;
