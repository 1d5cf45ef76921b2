/** The URLs with which an AMQP client connects to the node that serves this page. */
import { html } from '../core/dom.js';
import { usePoll } from '../core/poll.js';
import { attempt } from './dialog.js';
import { Icon } from './icons.js';

const schemes = { amqp: 'amqp', 'amqp/ssl': 'amqps' };
const allInterfaces = ['', '::', '0.0.0.0'];

const isLoopback = (host) => /^(localhost|127\.\d+\.\d+\.\d+|\[::1\])$/.test(host);

// hostOf returns the address that a listener is bound to. A listener on all interfaces has none of its own, so the
// name under which the browser reached the node stands in.
function hostOf({ ip_address: address }) {
  if (allInterfaces.includes(address)) return location.hostname;
  return address.includes(':') ? `[${address}]` : address;
}

function URLRow({ url, local }) {
  const copy = () => attempt(() => navigator.clipboard.writeText(url), 'Copied');
  return html`
    <div class="client-url">
      <code>${url}</code>
      ${navigator.clipboard && html`
        <button type="button" class="btn quiet small icon" aria-label="Copy URL" title="Copy" onClick=${copy}><${Icon} name="copy" /></button>`}
      ${local && html`<span class="muted small">Only for clients on the node’s own machine</span>`}
    </div>`;
}

/**
 * Lists one URL for each AMQP listener. Only users with the tag monitoring or administrator may see the listeners.
 * @param {{user?: string, password?: string, vhost: string}} props a placeholder stands for a missing user or password
 */
export function ClientURLs({ user = 'USER', password = 'PASSWORD', vhost }) {
  const { data } = usePoll('/overview?columns=node,listeners', { once: true });
  if (!data?.listeners) return null;
  const listeners = data.listeners.filter((l) => l.node === data.node && l.protocol in schemes);
  if (listeners.length === 0) return html`<p class="muted">${data.node} has no AMQP listener. See the setting <code>amqp-listen</code>.</p>`;
  const login = `${encodeURIComponent(user)}:${encodeURIComponent(password)}`;
  const hosts = new Map(listeners.map((l) => [`${schemes[l.protocol]}://${login}@${hostOf(l)}:${l.port}/${encodeURIComponent(vhost)}`, hostOf(l)]));
  return html`
    <div class="stack tight" role="group" aria-label="Client URLs">
      ${[...hosts].map(([url, host]) => html`<${URLRow} key=${url} url=${url} local=${isLoopback(host) && !isLoopback(location.hostname)} />`)}
      <p class="muted small">This is where ${data.node} listens. If a load balancer or a container’s port mapping is in front of it, use its host and port.</p>
    </div>`;
}
