/**
 * The period that a page's charts show. The address has it, either as range=1h or as from and to in Unix milliseconds.
 * Without those, a page shows the range that was last chosen for its kind.
 */
import { html, useEffect, useState } from '../core/dom.js';
import { usePref } from '../core/prefs.js';
import { go, href, patchQuery, useRoute } from '../core/router.js';
import { coarseStep, fixedPeriod, sampleSteps } from '../domain/period.js';
import { ask, Dialog } from './dialog.js';
import { Field, Form } from './forms.js';
import { useEvents } from './chart-events.js';

const hour = 3600;
const eightDays = 8 * 24 * hour;

/** @type {[id: string, text: string, label: string, seconds: number][]} */
const ranges = [
  ['1m', '1 min', 'last minute', 60],
  ['10m', '10 min', 'last ten minutes', 600],
  ['1h', '1 h', 'last hour', hour],
  ['8h', '8 h', 'last eight hours', 8 * hour],
  ['24h', '1 d', 'last day', 24 * hour],
  ['8d', '8 d', 'last eight days', eightDays],
];

/** @typedef {import('../domain/period.js').Period} Period */

/** What the charts need to know about the current page. A page without a choice of period leaves it null. */
export const shown = { range: null };

/**
 * The selected period of a page's charts, with its API query.
 * @param {string} id the kind of page
 */
export function useRange(id) {
  const { segments, query } = useRoute();
  const [usual, remember] = usePref(`range.${id}`, '1m');
  const [transient, setTransient] = useState(id === 'connection' || id === 'channel');
  const reach = transient ? hour : eightDays;
  const offered = ranges.filter((r) => r[3] <= reach);
  const wanted = ranges.find((r) => r[0] === query.range) || ranges.find((r) => r[0] === usual) || ranges[0];
  const [name, , , seconds] = offered.includes(wanted) ? wanted : offered.at(-1);
  const fixed = fixedPeriod(query, reach, Date.now() / 1000);
  /** @type {Period} */
  const period = fixed || { age: seconds, step: seconds <= 600 ? sampleSteps.fine : coarseStep(seconds) };
  const events = useEvents(id, segments, period);
  const range = {
    chosen: fixed ? null : name,
    refused: Boolean(query.from) && !fixed,
    period, offered, reach, events, setTransient,
    set: (next) => {
      remember(next);
      patchQuery({ range: next, from: '', to: '' });
    },
    // A chosen period is a new entry in the browser's history, so that Back zooms out again.
    choose: (from, to) => go(href(segments, { ...query, range: '', from: Math.round(from), to: Math.round(to) })),
    params: (...kinds) => ({
      ...Object.fromEntries(kinds.flatMap((k) => [[`${k}_age`, period.age], [`${k}_incr`, period.step]])),
      samples_until: period.until ?? 'now',
    }),
  };
  shown.range = range;
  useEffect(() => () => {
    if (shown.range?.setTransient === setTransient) shown.range = null; // the next page may have set its own
  }, []);
  return range;
}

/** @param {Period} period @returns {[number, number]} its beginning and end in Unix milliseconds */
function bounds({ age, until = Date.now() }) {
  return [until - age * 1000, until];
}

const brief = new Intl.DateTimeFormat([], { month: 'short', day: 'numeric', hour: 'numeric', minute: '2-digit' });
const reachText = (reach) => (reach === hour ? 'one hour' : 'eight days');

/**
 * The period selector for a page header.
 * @param {{range: Record<string, any>, object?: {durable?: boolean}}} props object is the page's queue or exchange, which has only
 * an hour of samples unless it is durable
 */
export function RangePick({ range, object }) {
  const durable = object?.durable;
  useEffect(() => {
    if (durable !== undefined) range.setTransient(!durable);
  }, [durable]);
  const [from, to] = bounds(range.period);
  return html`
    <div class="segments period" role="group" aria-label="Time range of the charts">
      ${range.offered.map(([id, text, label]) => html`
        <button key=${id} type="button" aria-pressed=${String(id === range.chosen)} title=${label}
          onClick=${() => range.set(id)}>${text}</button>`)}
      <button type="button" aria-pressed=${String(!range.chosen)} aria-haspopup="dialog" title="Choose a period"
        onClick=${() => ask(PeriodDialog, { range })}>${range.chosen ? 'Period' : brief.formatRange(from, to)}</button>
    </div>
    ${range.refused && html`
      <span class="muted" role="status">
        The period in the address has no samples. They are kept for ${reachText(range.reach)}.</span>`}`;
}

// localText formats Unix milliseconds for an input of the type datetime-local.
const localText = (ms) => new Date(ms - new Date(ms).getTimezoneOffset() * 60_000).toISOString().slice(0, 16);

function PeriodDialog({ range, done }) {
  const [oldest] = useState(Date.now() - range.reach * 1000);
  // The fields hold whole minutes. A period that ends now must include the current minute, or it would miss the newest peak.
  const newest = (Math.floor(Date.now() / 60_000) + 1) * 60_000;
  const [begins] = bounds(range.period);
  const ends = Math.min(range.period.until ?? newest, newest);
  const [from, setFrom] = useState(localText(Math.max(begins, oldest)));
  const [to, setTo] = useState(localText(ends));
  // When summer time ends, a text stands for two moments. A field that was not edited keeps its moment.
  const momentOf = (text, was) => (text === localText(was) ? was - (was % 60_000) : new Date(text).getTime());
  const [first, last] = [momentOf(from, Math.max(begins, oldest)), momentOf(to, ends)];
  const fault = last <= first ? 'The end must be after the beginning.' : undefined;
  const limits = { type: 'datetime-local', required: true, min: localText(oldest), max: localText(newest) };
  const send = async () => {
    done(true);
    range.choose(first, last);
  };
  return html`
    <${Dialog} title="Choose a period" done=${done}>
      <p>Samples are kept for ${reachText(range.reach)}. You can also drag over a chart.</p>
      <${Form} send=${send} button="Show period" disabled=${Boolean(fault)}>
        <${Field} label="From" value=${from} set=${setFrom} ...${limits} />
        <${Field} label="To" value=${to} set=${setTo} fault=${fault} ...${limits} />
      <//>
    <//>`;
}
