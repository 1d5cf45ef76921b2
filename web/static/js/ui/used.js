/** Table cells for a node: its name, and its resource usage against its limits. */
import { html } from '../core/dom.js';
import { href } from '../core/router.js';
import { bytes, count } from '../core/format.js';
import { Meter } from './parts.js';

/** @param {{name: string, version?: string}} props version is amqpd's */
export const NodeName = ({ name, version }) => html`
  <a class="strong node-name" href=${href(['nodes', name])}>${name}</a>${version && html`<span class="sub version">amqpd ${version}</span>`}`;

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

/** @param {{node: Record<string, any>}} props node from GET /nodes */
export const Memory = ({ node: n }) => html`
  <${Used} label="Memory used" used=${n.mem_used} limit=${n.mem_limit} alarm=${n.mem_alarm} format=${bytes} />`;

/** @param {{node: Record<string, any>}} props node from GET /nodes */
export function Disk({ node }) {
  if (typeof node.disk_free !== 'number') return html`<span class="muted">not monitored</span>`;
  return html`
    <span class=${node.disk_free_alarm ? 'state bad' : ''}>${bytes(node.disk_free)} free</span>
    <span class="sub">alarm at ${bytes(node.disk_free_limit)}</span>`;
}
