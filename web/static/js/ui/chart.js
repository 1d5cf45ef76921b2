/** A time series chart. Its legend shows the latest values and toggles the curves. Dragging chooses a period. */
import { html, useEffect, useRef, useMemo } from '../core/dom.js';
import { usePref } from '../core/prefs.js';
import { bytes, byteRate, rate, clock, count, duration, exactRate, short, time } from '../core/format.js';
import { useTheme } from './theme.js';
import { Help } from './parts.js';
import { Icon } from './icons.js';
import { sampleSteps } from '../domain/period.js';
import { shown } from './period.js';
import { eventMarks, EventList } from './chart-events.js';
import uPlot from '../../vendor/uplot.js';

/**
 * @typedef {object} Series
 * @property {string} label
 * @property {Record<string, any>|undefined} details the API's KEY_details object, with samples
 * @property {number|null} [now] the newest value; null if it is not known
 * @property {number} [colour] its place in the palette, from 1
 * @property {boolean} [low] the peaks are the lowest values, as for free disk space
 * @property {boolean} [rates] draw the change per second instead of the samples
 */

/** @typedef {{timestamp: number, node: string}} LeaderChange the time is that of the first sample under the new leader, in ms */

/**
 * Converts samples (newest first) to a map from time in seconds to value, oldest first. The value is null
 * where it is not known. A new leader counts from zero, so a rate across a gap or a change of leader is not known either.
 * Where the node knows the peak of a sample's step, the value is that peak.
 * @param {{details?: Record<string, any>, rates?: boolean}} series rates: the change per second instead of the samples
 * @param {LeaderChange[]} [changes]
 * @returns {Map<number, number|null>}
 */
export function points({ details, rates }, changes = []) {
  const samples = details?.samples || [];
  const out = new Map();
  for (let i = samples.length - 1; i >= 0; i--) {
    const at = Math.round(samples[i].timestamp / 1000);
    const peak = rates ? samples[i].peak_rate : samples[i].peak;
    if (peak !== undefined) out.set(at, peak);
    else if (samples[i].gap) out.set(at, null);
    else if (!rates) out.set(at, samples[i].sample);
    else if (i < samples.length - 1) {
      const seconds = (samples[i].timestamp - samples[i + 1].timestamp) / 1000;
      const restarted = samples[i + 1].gap || changes.some((c) => c.timestamp === samples[i].timestamp);
      if (restarted && seconds <= sampleSteps.fine) out.set(at, null);
      else if (seconds > 0) out.set(at, Math.max(0, (samples[i].sample - samples[i + 1].sample) / seconds));
    }
  }
  return out;
}

/**
 * Keeps the points of a chosen period. A point stands for the step before it, so the point at the period's beginning belongs
 * to the time before. It takes the value of its successor, so that the curve spans the period.
 * @param {Map<number, number|null>} all @param {import('./period.js').Period} [period]
 * @returns {Map<number, number|null>}
 */
function within(all, period) {
  if (!period?.until) return all;
  const from = period.until / 1000 - period.age;
  const inside = [...all].filter(([at]) => at > from);
  return new Map(inside.length > 0 ? [[from, inside[0][1]], ...inside] : []);
}

/**
 * Says how close the curves are to the true values.
 * @param {Series[]} series @param {number} step in seconds @param {boolean} exact the node tracks the peaks between its samples
 * @returns {string}
 */
function precision(series, step, exact) {
  const lacksPeak = (s) => !s.gap && s.peak === undefined && s.peak_rate === undefined;
  const length = duration(step * 1000);
  const samples = series.flatMap((s) => s.details.samples?.slice(0, -1) || []);
  if (samples.some(lacksPeak)) return step > sampleSteps.fine ? `Sampled: some points may miss the peak of their ${length}` : 'Sampled every 5 s';
  if (step === sampleSteps.fine) return exact ? '' : 'Sampled every 5 s';
  return `Each point is the peak of ${length}${exact ? '' : ', sampled every 5 s'}`;
}

// align puts all curves on one time axis, as uPlot requires. uPlot breaks a curve at null and
// bridges undefined.
function align(series, changes) {
  const all = series.map((s) => within(points(s, changes), shown.range?.period));
  const moments = [...new Set(all.flatMap((m) => [...m.keys()]))].sort((a, b) => a - b);
  return [moments, ...all.map((m) => moments.map((t) => m.get(t)))];
}

/**
 * A chart.
 * @param {{id: string, title: string, series: Series[], format: (n: number) => string, empty?: string,
 *   changes?: LeaderChange[], exact?: boolean}} props exact: the node tracks the peaks between its samples
 */
export function Chart({ id, title, series, format, empty = 'Nothing to draw yet', changes = [], exact = false }) {
  const present = series.filter((s) => s.details);
  const [hidden, setHidden] = usePref(`curves.${id}`, []);
  const [big, setBig] = usePref(`large.${id}`, false);
  const height = big ? heights.big : heights.usual;
  const theme = useTheme();
  const holder = useRef(null);
  const plot = useRef(null);
  const data = useMemo(() => align(present, changes), [series]);
  const shape = present.map((s) => s.label).join('|') + theme + height;
  const { range } = shown;
  const until = range?.period.until;
  const inView = (e) => e.timestamp / 1000 >= data[0][0] && e.timestamp <= (until ?? Infinity);
  const marked = changes.filter(inView);
  const events = range?.events.list.filter(inView) || [];
  const latest = useRef({ data, marked, events });
  latest.current = { data, marked, events };
  useEffect(() => {
    if (!holder.current || present.length === 0) return undefined;
    const settings = options(holder.current, height, present, hidden, format, () => latest.current);
    const made = new (/** @type {*} */ (uPlot))(settings, latest.current.data, holder.current);
    plot.current = made;
    const box = holder.current;
    const watch = new ResizeObserver(() => made.setSize({ width: box.clientWidth, height }));
    watch.observe(box);
    return () => {
      watch.disconnect();
      made.destroy();
      plot.current = null;
    };
  }, [shape]);
  useEffect(() => {
    plot.current?.setData(data);
    present.forEach((s, i) => {
      const show = !hidden.includes(s.label);
      if (plot.current && plot.current.series[i + 1]?.show !== show) plot.current.setSeries(i + 1, { show });
    });
  }, [data, hidden, range?.events.list[0]?.id, events.length]);
  const flip = (label) => setHidden(hidden.includes(label) ? hidden.filter((l) => l !== label) : [...hidden, label]);
  const broken = data.some((curve) => curve.includes(null));
  const note = range && present.length > 0 && precision(present, range.period.step, exact);
  // The present value says nothing about a period in the past.
  const figure = (s, i) => (until ? extreme(s, data[i + 1], inFull(format)) : inFull(format)(value(s)));
  const words = present.map((s, i) => `${s.label} ${figure(s, i)}`).join(', ');
  return html`
    <figure class=${big ? 'card chart big' : 'card chart'}>
      <figcaption>
        <h2>${title}</h2><${Help} about=${title} /><span class="grow"></span>
        <button type="button" class="btn quiet small icon" aria-pressed=${String(big)} aria-label=${`${title}: large`}
          title=${big ? 'Smaller' : 'Larger'} onClick=${() => setBig(!big)}><${Icon} name=${big ? 'shrink' : 'grow'} /></button>
      </figcaption>
      ${present.length === 0
    ? html`<p class="loading">${empty}</p>`
    : html`<div class="plot" ref=${holder} role="img" aria-label=${`${title}: ${words}`}></div>`}
      <div class="legend">${present.map((s, i) => html`
        <button key=${s.label} type="button" aria-pressed=${String(!hidden.includes(s.label))} onClick=${() => flip(s.label)}>
          <i style=${{ '--swatch': `var(${paint(s, i)})` }}></i>${s.label} <b>${figure(s, i)}</b></button>`)}
      </div>
      ${(broken || note || marked.length > 0) && html`
        <p class="chart-notes">
          ${marked.length > 0 && html`<span class="leader-change">${changesText(marked)}</span>`}
          ${broken && html`<span>Gaps: no data around a restart or failover, or before sampling began</span>`}
          ${note && html`<span>${note}</span>`}
        </p>`}
      ${events.length > 0 && html`<${EventList} events=${events} range=${range} from=${data[0][0] * 1000} />`}
    </figure>`;
}

/** @param {LeaderChange[]} changes oldest first */
function changesText(changes) {
  const { node, timestamp } = changes.at(-1);
  const when = Date.now() - timestamp < 3600_000 ? clock(timestamp) : time(timestamp);
  return `${changes.length > 1 ? `${changes.length} new leaders, last` : 'New leader'} ${node} at ${when}`;
}

// inFull returns the format for the legend and the tooltip. Only the axis needs short numbers such as 12.3 k.
function inFull(format) {
  if (format === short) return count;
  return format === rate ? exactRate : format;
}

const heights = { usual: 190, big: 420 }; // --plot in base.css
const value = (s) => (s.now !== undefined ? s.now : s.rates ? s.details?.rate : s.details?.samples?.[0]?.sample);

// extreme describes the highest value of a curve, or the lowest if the series says that low values matter.
function extreme({ low }, values, format) {
  const known = values.filter(Number.isFinite);
  if (known.length === 0) return format(undefined);
  return low ? `min ${format(Math.min(...known))}` : `max ${format(Math.max(...known))}`;
}

const paint = (series, i) => `--chart-${series.colour || (i % 8) + 1}`;

/**
 * The points that have a gap on both sides. No line shows them, so they are drawn as dots.
 * @param {{data: (number|null|undefined)[][]}} u the chart @param {number} curveIndex
 * @returns {number[]} their indexes
 */
function lonePoints(u, curveIndex) {
  const known = (i) => Number.isFinite(u.data[curveIndex][i]);
  return [...u.data[0].keys()].filter((i) => known(i) && !known(i - 1) && !known(i + 1));
}

// curve returns a uPlot series. If there are only a few, the first is filled.
function curve(series, i, few, hidden, token) {
  const stroke = token(paint(series, i));
  return {
    label: series.label, show: !hidden.includes(series.label), stroke, width: 1.75, points: { show: true, size: 5, fill: stroke, filter: lonePoints },
    fill: i === 0 && few ? `${stroke}14` : undefined,
  };
}

// room returns the width that an axis needs for its labels.
const room = (u, words) => (words ? Math.max(...words.map((w) => String(w).length)) * 6.5 + 14 : 40);

function options(holder, height, series, hidden, format, latest) {
  const css = getComputedStyle(document.documentElement);
  const token = (name) => css.getPropertyValue(name).trim();
  const axis = { stroke: token('--muted'), font: `11px ${token('--font')}`, grid: { stroke: token('--chart-grid'), width: 1 }, ticks: { show: false } };
  return {
    width: holder.clientWidth || 400, height, legend: { show: false }, padding: [8, 4, 0, 0],
    cursor: { y: false, points: { size: 6 }, drag: { x: Boolean(shown.range), y: false, setScale: false, dist: 8 } },
    hooks: { setSelect: [chooseSelection] },
    scales: { y: { range: (u, min, max) => [0, Math.max(max * 1.1, 1)] } },
    axes: [{ ...axis, space: 84, size: 26, values: times },
      { ...axis, size: room, space: 34, incrs: steps(format), values: (u, ticks) => ticks.map((t) => format(t)) }],
    series: [{}, ...series.map((s, i) => curve(s, i, series.length < 4, hidden, token))],
    plugins: [
      tip(series, inFull(format), () => latest().events),
      leaderLines(() => latest().marked, token('--muted')),
      eventMarks(() => latest().events, token),
    ],
  };
}

// chooseSelection makes the part of a chart that was dragged over the period of the page.
function chooseSelection(u) {
  const { left, width } = u.select;
  if (width < 1) return;
  shown.range?.choose(u.posToVal(left, 'x') * 1000, u.posToVal(left + width, 'x') * 1000);
  u.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false);
}

/** Draws a dashed line at each change of leader. @param {() => LeaderChange[]} changes @param {string} colour */
function leaderLines(changes, colour) {
  const draw = (u) => {
    const { ctx, bbox } = u;
    ctx.save();
    ctx.strokeStyle = colour;
    ctx.lineWidth = 1.5 * devicePixelRatio;
    ctx.setLineDash([4 * devicePixelRatio, 3 * devicePixelRatio]);
    ctx.beginPath();
    for (const { timestamp } of changes()) {
      const x = u.valToPos(Math.min(timestamp / 1000, u.scales.x.max), 'x', true); // a long range ends at its last whole step
      ctx.moveTo(x, bbox.top);
      ctx.lineTo(x, bbox.top + bbox.height);
    }
    ctx.stroke();
    ctx.restore();
  };
  return { hooks: { draw } };
}

// times formats the ticks of the time axis, omitting those that an edge would clip. Midnight is shown as its date.
function times(u, ticks) {
  const second = u.scales.x.max - u.scales.x.min < 400 ? '2-digit' : undefined;
  /** @type {Intl.DateTimeFormatOptions} */
  const style = { hour: 'numeric', minute: '2-digit', second };
  const text = (d) => (d.getHours() + d.getMinutes() + d.getSeconds() === 0
    ? d.toLocaleDateString([], { month: 'short', day: 'numeric' })
    : d.toLocaleTimeString([], style));
  const clipped = (t) => u.valToPos(t, 'x') < 12 || u.valToPos(t, 'x') > u.over.clientWidth - 26;
  return ticks.map((t) => (clipped(t) ? '' : text(new Date(t * 1000))));
}

const decades = (from, to, marks) => Array.from({ length: to - from }, (_, i) => marks.map((m) => m * 10 ** (from + i))).flat();
const binary = Array.from({ length: 50 }, (_, i) => 2 ** i);

// steps returns the grid intervals at which a format gives short, distinct labels.
function steps(format) {
  if (format === bytes || format === byteRate) return binary;
  if (format === count || format === short) return decades(0, 12, [1, 2, 5]);
  return format === rate ? decades(-1, 12, [1, 2, 5]) : undefined;
}

// tip shows the values and events under the pointer, as text nodes.
function tip(series, format, events) {
  const box = document.createElement('div');
  box.className = 'chart-tip';
  return {
    hooks: {
      init: (u) => { box.hidden = true; u.over.appendChild(box); u.over.addEventListener('mouseleave', () => { box.hidden = true; }); },
      setCursor: (u) => {
        const { idx, left } = u.cursor;
        if (idx === null || idx === undefined || left < 0) { box.hidden = true; return; }
        box.hidden = false;
        const at = (i) => u.data[i + 1][idx];
        const lines = series.map((s, i) => (u.series[i + 1].show && Number.isFinite(at(i)) ? `${s.label}  ${format(at(i))}` : '')).filter(Boolean);
        const position = (e) => u.valToPos(Math.min(e.timestamp / 1000, u.scales.x.max), 'x');
        const near = events().filter((e) => Math.abs(position(e) - left) < 8);
        const happened = near.slice(0, 3).map((e) => `▾ ${clock(e.timestamp)} ${e.text}`);
        if (near.length > 3) happened.push(`and ${near.length - 3} more`);
        box.textContent = [time(u.data[0][idx] * 1000), ...lines, ...happened].join('\n');
        const beside = left > u.over.clientWidth / 2 ? left - box.offsetWidth - 12 : left + 12;
        box.style.left = `${Math.max(0, beside)}px`;
      },
    },
  };
}
