/** Shows findings on the pages that they concern. A kind needs no code here: its subject and severity decide. */
import { html } from '../core/dom.js';
import { may } from '../core/session.js';
import { href, useRoute } from '../core/router.js';
import { clock, elapsed, time } from '../core/format.js';
import { Note } from './parts.js';
import { ManualLink } from './manual-links.js';
import { MuteButton } from './mute.js';
import { useFindings, toneOf } from './findings.js';

const mostNotes = 10;
const recent = 12 * 3_600_000; // ms within which a time needs no date

/** Whether every page shows a finding. @param {Record<string, any>} f */
export const isBanner = (f) => ['closed', 'memory_alarm', 'disk_alarm', 'no_majority', 'node_down'].includes(f.kind);

/** The kinds of findings whose name is not that of an existing queue. */
export const withoutPage = ['queue_deleted', 'abandoned_queues'];

const pages = { vhost: 'usage', user: 'usage', disk: 'usage', limit: 'limits', link: 'links', node: 'cluster', cluster: 'cluster' };

/** The page that says more about a finding, unless that is about one queue, exchange or client. @param {Record<string, any>} f */
export const pageOf = (f) => (f.kind === 'unusable_hash' ? 'users' : pages[f.subject]);

/** A link to that page, unless it is open. @param {{finding: Record<string, any>}} props */
export function PageLink({ finding }) {
  const page = pageOf(finding);
  const elsewhere = useRoute().key !== page;
  return page && elsewhere && (page !== 'cluster' || may.monitor()) && html`<a class="btn small" href=${href([page])}>See the ${page}</a>`;
}

/** A link to the manual's section on a finding. @param {{finding: Record<string, any>}} props */
export const HelpLink = ({ finding }) => finding.manual && html`
  <${ManualLink} class="btn quiet small" to=${finding.manual} aria-label=${`Manual: ${finding.heading}`}>Manual<//>`;

/** The other facts that the node has observed. @param {{finding: Record<string, any>}} props */
export const Related = ({ finding }) => (finding.related || []).map((fact) => html`<span class="related">${fact}</span>`);

/** @param {{finding: Record<string, any>}} props */
export const Since = ({ finding: { since } }) => since > 0 && html`
  <span class="since" title=${`Began ${elapsed(since)} ago, as far as this node knows`}>since ${Date.now() - since < recent ? clock(since) : time(since)}</span>`;

/** @param {{finding: Record<string, any>, title?: *, children?: *}} props with a title, the summary takes the place of the advice */
export function FindingNote({ finding: f, title, children }) {
  const side = html`<div class="finding-side"><${Since} finding=${f} /><${PageLink} finding=${f} /><${HelpLink} finding=${f} /><${MuteButton} finding=${f} /></div>`;
  return html`
    <${Note} tone=${toneOf(f)} title=${title || (f.subject === 'link' ? `${f.name}: ${f.summary}` : f.summary)} action=${side}>
      ${title ? `${f.summary}.` : f.advice}<${Related} finding=${f} />${children}
    <//>`;
}

const notes = (findings) => findings.map((f) => html`<${FindingNote} key=${f.id} finding=${f} />`);

/** The most urgent findings that pass a test, without the banners. @param {{about: (finding: Record<string, any>) => boolean}} props */
export const FindingNotes = ({ about }) => notes(useFindings().active.filter((f) => !isBanner(f) && about(f)).slice(0, mostNotes));

/**
 * The findings that stop clients everywhere. While the findings cannot be fetched they may have ended, so a note takes their place.
 * The banner of a lost majority names the missing nodes, so those get banners of their own only on the Health page.
 */
export function Banners() {
  const { active, report } = useFindings();
  const brief = useRoute().key !== 'health' && active.some((f) => f.kind === 'no_majority');
  if (report.error) return html`<div class="alarms"><${Unchecked} /></div>`;
  const findings = active.filter((f) => isBanner(f) && !(brief && f.kind === 'node_down'));
  return findings.length > 0 && html`<div class="alarms">${notes(findings)}</div>`;
}

/** Says that the findings could not be fetched, so that their absence is not taken for health. */
function Unchecked() {
  const { error, again, data } = useFindings().report;
  return html`
    <${Note} tone="bad" title="The broker’s health is unknown" action=${html`<button type="button" class="btn small" onClick=${again}>Try again</button>`}>
      ${error.message}. ${data?.findings.length > 0 && `The findings on this page are from ${time(data.checked_at)}.`}
    <//>`;
}
