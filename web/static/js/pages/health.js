/** The node's findings, most urgent first, and the recent events that help to explain them. */
import { html, useState } from '../core/dom.js';
import { may } from '../core/session.js';
import { usePoll } from '../core/poll.js';
import { queueHref, exchangeHref, messagesHref } from '../core/router.js';
import { group } from '../core/group.js';
import { clock, count, exchangeLabel, plural, time } from '../core/format.js';
import { Page, Card, Facts, Tile, Note, Loading, Empty, Badge } from '../ui/parts.js';
import { Icon } from '../ui/icons.js';
import { useFindings, toneOf } from '../ui/findings.js';
import { withManualLinks } from '../ui/manual-links.js';
import { HelpLink, PageLink, Related, Since, isBanner, withoutPage } from '../ui/finding-notes.js';
import { MuteButton } from '../ui/mute.js';
import { Failovers } from '../ui/failovers.js';
import { UnroutableKeys } from '../ui/unroutable.js';
import { zoneTitle } from '../domain/zones.js';
import { useScope } from '../ui/shell.js';
import { Remedy } from './health-remedies.js';
import { Refusals } from './health-refusals.js';

const few = 5; // findings listed per kind at first

/** The page. */
export function Health() {
  const { report: { data, error }, active, cluster } = useFindings();
  const { vhost } = useScope();
  const unroutable = usePoll('/unroutable').data?.filter((u) => !vhost || u.vhost === vhost);
  const groups = group(active.filter((f) => !isBanner(f)), (f) => `${f.kind} ${f.severity === 'info'}`, (f) => f);
  const muted = (data?.findings || []).filter((f) => f.muted_until);
  return html`
    <${Page} title="Health" lead="What the broker has found wrong, the worst first."
      actions=${html`<a class="btn" href="#/timeline">What happened earlier</a>`}>
      ${!error && (data ? html`<${Summary} report=${data} quiet=${active.length === 0} />` : html`<${Loading} what="Checking the broker" />`)}
      ${[...groups].map(([key, list]) => html`
        <${Group} key=${key} heading=${headingOf(list[0])} tone=${toneOf(list[0])} findings=${list} total=${totalOf(list[0], data)} />`)}
      ${muted.length > 0 && html`<${Group} heading="Muted" tone="quiet" findings=${muted} total=${data.counts.muted} />`}
      <${Refusals} />
      <${UnroutableKeys} rows=${unroutable?.slice(0, 2 * few)} />
      ${cluster.data?.zones?.length > 0 && html`
        <${Card} title="If a zone is lost"><${Facts} items=${cluster.data.zones.map((z) => [zoneTitle(z), z.impact])} /><//>`}
      <${Failovers} />
    <//>`;
}

// The info findings of a kind are a group of their own, so that 200 parked queues do not look like 200 warnings.
const headingOf = (f) => (f.severity === 'info' ? `Info: ${f.heading}` : f.heading);

function totalOf(f, report) {
  const notices = report.notices?.[f.kind] || 0;
  return f.severity === 'info' ? notices : report.kinds[f.kind] - notices;
}

function Summary({ report, quiet }) {
  const { vhost } = useScope();
  const { critical, warning, info, muted } = report.counts;
  // The node lists the queues that are down with their node, but counts only the node.
  const consequences = Object.values(report.kinds).reduce((sum, n) => sum + n, 0) - critical - warning - info;
  return html`
    <div class="tiles">
      <${Tile} value=${report.queues} label="queues checked" />
      <${Tile} value=${critical} label=${consequences > 0 ? `critical, with ${plural(consequences, 'consequence')}` : 'critical'} tone=${critical ? 'bad' : ''} />
      <${Tile} value=${warning} label="warnings" tone=${warning ? 'warn' : ''} />
      <${Tile} value=${info} label="info" />
    </div>
    ${report.partial && html`<${Note} tone="warn" title="This list may be incomplete">A node has not answered.<//>`}
    ${quiet && !report.partial && html`
      <${Card}><${Empty} icon=${muted ? 'info' : 'ok'} title=${muted ? 'All findings are muted' : 'No problems found'}>
        At ${clock(report.checked_at)} the broker checked ${plural(report.queues, 'queue')}${vhost && ` of “${vhost}”`}, the use of limits, and
        ${' '}the errors sent to clients${may.monitor() ? ', as well as its nodes and links' : ', as far as your user may see them'}.
      <//><//>`}`;
}

// Group shows the advice once if all its findings have the same. Otherwise only the first finding has its advice unfolded.
// The node sends only the first findings of a large total.
function Group({ heading, tone, findings, total = 0 }) {
  const [all, setAll] = useState(false);
  const common = tone !== 'quiet' && findings.length > 1
    && findings.every((f) => f.advice === findings[0].advice) && findings[0].advice;
  const shown = all ? findings : findings.slice(0, few);
  const hidden = findings.length - shown.length;
  return html`
    <section class=${`card findings ${tone}`} aria-label=${heading}>
      <header>
        <${Icon} name=${tone === 'bad' || tone === 'warn' ? 'warn' : 'info'} />
        <h2 class="grow">${heading} <span class="count">${count(Math.max(total, findings.length))}</span></h2>
        ${common && html`<p class="break">${withManualLinks(common)}</p>`}
      </header>
      <ul>${shown.map((f, i) => html`
        <${Finding} key=${f.id} finding=${f} advice=${!common && f.advice} unfolded=${i === 0} />`)}
      </ul>
      ${hidden > 0 && html`<p class="pad"><button type="button" class="btn quiet small edge" onClick=${() => setAll(true)}>Show ${count(hidden)} more</button></p>`}
      ${hidden === 0 && total > shown.length && html`<p class="pad muted small">and ${count(total - shown.length)} more</p>`}
    </section>`;
}

const plainName = (f) => html`<span class="strong">${f.name}</span>`;

// The subjects that a finding's summary does not name.
const subjects = {
  queue: (f) => html`<a class="strong" href=${queueHref(f.vhost, f.name, { tab: f.clients && 'clients' })}>${f.name}</a>`,
  exchange: (f) => html`<a class="strong" href=${exchangeHref(f.vhost, f.name)}>${exchangeLabel(f.name)}</a>`,
  link: plainName,
};

function Finding({ finding: f, advice, unfolded }) {
  const [isOpen, setOpen] = useState(unfolded);
  const { several } = useScope();
  const name = (f.vhost || f.name) && (withoutPage.includes(f.kind) ? plainName : subjects[f.subject])?.(f);
  const hasMore = !f.muted_until && Boolean(advice || f.related?.length);
  return html`
    <li>
      <div class="grow break">
        <p>
          ${name}${name && ': '}${several && f.vhost && html`<${Badge}>${f.vhost}<//> `}${f.summary}.${' '}
          ${f.consequence && html`<span class="muted">This is a consequence of a node that is down. </span>`}
          ${f.muted_until && html`<span class="muted">Muted until ${time(f.muted_until)}.</span>`}
        </p>
        ${hasMore && isOpen && html`<p class="muted small">${withManualLinks(advice)}<${Related} finding=${f} /></p>`}
      </div>
      <div class="finding-side">
        <${Since} finding=${f} /><${Remedy} finding=${f} />
        ${hasMore && html`
          <button type="button" class="btn quiet small" aria-expanded=${String(isOpen)} onClick=${() => setOpen(!isOpen)}>
            Details
          </button>`}
        ${f.messages > 0 && html`<a class="btn small" href=${messagesHref(f)}>Messages</a>`}
        <${PageLink} finding=${f} /><${HelpLink} finding=${f} /><${MuteButton} finding=${f} />
      </div>
    </li>`;
}
