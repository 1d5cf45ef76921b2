/** The figures that matter most, each with its way in the time that is shown. */
import { html } from '../core/dom.js';
import { points } from './chart.js';

/**
 * @param {{label: string, value: string, details?: object, rates?: boolean, colour: number}} props details and rates are as a chart's series has them
 */
export function Kpi({ label, value, details, rates, colour }) {
  return html`
    <div class="tile kpi" style=${{ '--swatch': `var(--chart-${colour})` }}>
      <b>${value}</b><span>${label}</span>
      <${Curve} values=${[...points({ details, rates }).values()]} />
    </div>`;
}

const height = 32;

// Curve only decorates: the value stands beside it, and the charts below tell the rest.
function Curve({ values }) {
  const max = Math.max(...values, 1);
  const step = 100 / Math.max(1, values.length - 1);
  const runs = [[]]; // of points; a gap begins the next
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
