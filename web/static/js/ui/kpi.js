/** Key metrics, each with a sparkline for the selected time range. */
import { html } from '../core/dom.js';
import { points } from './chart.js';

/**
 * @param {{label: string, value: string, details?: Record<string, any>, rates?: boolean, colour: number}} props details and rates are as in a chart's Series
 */
export function Kpi({ label, value, details, rates, colour }) {
  return html`
    <div class="tile kpi" style=${{ '--swatch': `var(--chart-${colour})` }}>
      <b>${value}</b><span>${label}</span>
      <${Curve} values=${[...points({ details, rates }).values()]} />
    </div>`;
}

const height = 32;

// Curve is decorative: the value is beside it, and the charts below have the details.
function Curve({ values }) {
  const max = Math.max(...values, 1);
  const step = 100 / Math.max(1, values.length - 1);
  const runs = [[]]; // runs of points; a gap starts a new run
  values.forEach((v, i) => (v === null ? runs.push([]) : runs.at(-1).push([i * step, height - 2 - (v / max) * (height - 4)].map((n) => n.toFixed(2)))));
  const drawn = runs.filter((run) => run.length > 1);
  const line = (run) => `M${run.map((p) => p.join(' ')).join('L')}`;
  const area = (run) => `${line(run)}V${height}H${run[0][0]}Z`;
  return html`
    <svg viewBox=${`0 0 100 ${height}`} preserveAspectRatio="none" aria-hidden="true" focusable="false">
      ${drawn.length > 0 && html`
        <path class="area" d=${drawn.map(area).join('')} /><path d=${drawn.map(line).join('')} vector-effect="non-scaling-stroke" />`}
    </svg>`;
}
