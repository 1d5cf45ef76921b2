/** A node's resource usage against its limits. */
import { html } from '../core/dom.js';
import { bytes, count } from '../core/format.js';
import { Meter } from './parts.js';

/**
 * A value with its limit and a meter.
 * @param {{used: number, limit: number, label: string, alarm?: boolean, format?: (n: number) => string}} props
 */
export function Used({ used, limit, label, alarm, format = count }) {
  return html`
    <div class="used">
      <span>${format(used)} <span class="muted">of ${format(limit)}</span></span>
      <${Meter} value=${used} max=${limit} label=${label} tone=${alarm ? 'bad' : undefined} />
    </div>`;
}

/** @param {{node: object}} props node from GET /nodes */
export const Memory = ({ node: n }) => html`
  <${Used} label="Memory used" used=${n.mem_used} limit=${n.mem_limit} alarm=${n.mem_alarm} format=${bytes} />`;

/** @param {{node: object}} props node from GET /nodes */
export function Disk({ node }) {
  if (typeof node.disk_free !== 'number') return html`<span class="muted">not monitored</span>`;
  return html`
    <span class=${node.disk_free_alarm ? 'state bad' : ''}>${bytes(node.disk_free)}${' '}
      <span class="muted">free, alarm at ${bytes(node.disk_free_limit)}</span></span>`;
}
