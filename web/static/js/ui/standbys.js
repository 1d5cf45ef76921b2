/** One card for each standby that has reported to this cluster. */
import { html } from '../core/dom.js';
import { at, request } from '../core/api.js';
import { may } from '../core/session.js';
import { refresh, usePoll } from '../core/poll.js';
import { duration, plural, span } from '../core/format.js';
import { Badge, Card, Facts } from './parts.js';
import { confirm } from './dialog.js';

const tones = { current: 'ok', copying: 'info', behind: 'warn', failing: 'bad', stopped: 'bad', silent: 'bad' };

const age = (ms) => duration(Math.max(1000, ms));
const isGone = (s) => s.state === 'stopped' || s.state === 'silent';

// A running standby takes points between its reports, so the time since the report is not added to the point's age.
function pointAge(s) {
  if (!s.has_point) return 'none yet';
  if (isGone(s)) return `${age(s.point_age + s.report_age)} ago, as far as known`;
  return `${age(s.point_age)} old when reported`;
}

const named = (q) => (q.vhost === '/' ? q.name : `${q.name} in ${q.vhost}`);

function behind(s) {
  const queues = [
    ...(s.behind ?? []).map((q) => `${named(q)} lacks ${plural(q.lacking ?? 0, 'message')}`),
    ...(s.stale ?? []).map((q) => `${named(q)} has an old copy, as its node is down`),
    ...(s.more_queues ? [`and ${plural(s.more_queues, 'more queue')}`] : []),
  ];
  if (queues.length === 0) return isGone(s) ? 'none at the last report' : 'none';
  return html`<ul class="bullets">${queues.map((text) => html`<li>${text}</li>`)}</ul>`;
}

const forget = (s) => confirm({
  title: `Forget the standby on ${s.name}?`,
  text: 'Its finding and its metrics end. Its files stay, and it appears again if it reports.',
  action: 'Forget standby',
  run: () => request('DELETE', at('global-parameters', `internal_imported_standby_${s.id}`)),
  said: 'Standby forgotten',
  next: refresh,
});

const Standby = ({ standby: s }) => html`
  <${Card} title=${`Standby on ${s.name}`} actions=${html`
    <${Badge} tone=${tones[s.state]}>${s.state}<//>
    ${isGone(s) && may.administer() && html`
      <button type="button" class="btn small" onClick=${() => forget(s)}>Forget</button>`}`}>
    <${Facts} items=${[
      ['Last complete point', pointAge(s)],
      ['Last report', `${age(s.report_age)} ago`],
      ['Queues behind', behind(s)],
      ['Last error', html`<span class="break">${s.error || s.lost || 'none'}</span>`],
      ['Points', `every ${span(s.interval)}, kept for ${span(s.keep)}`],
      ['Directory', html`<code class="break">${s.dir}</code>`],
      ['Excluded queues', s.exclude && html`<code class="break">${s.exclude}</code>`],
    ]} />
  <//>`;

/** The cards, for a user with the tag monitoring. A cluster without a standby has none. */
export function Standbys() {
  const poll = usePoll('/standbys');
  return (poll.data ?? []).map((s) => html`<${Standby} key=${s.id} standby=${s} />`);
}
