/** All connections. */
import { html } from '../core/dom.js';
import { at } from '../core/api.js';
import { may } from '../core/session.js';
import { connectionHref } from '../core/router.js';
import { bytes, byteRate, count, time } from '../core/format.js';
import { Page, State, Empty, Badge } from '../ui/parts.js';
import { ServerList } from '../ui/list.js';
import { nameCell } from '../ui/table.js';
import { useScope } from '../ui/shell.js';

const client = (c) => [c.client_properties?.product, c.client_properties?.version].filter(Boolean).join(' ');

/** The client-provided name of a connection, if any. @param {Record<string, any>} c */
export const nameOf = (c) => c.user_provided_name || c.client_properties?.connection_name || c.client_properties?.client_id || c.container_id;

const Name = ({ connection: c }) => html`
  <a class="strong clip name" title=${nameOf(c) || c.name} href=${connectionHref(c.name)}>${nameOf(c) || c.name}</a>
  ${nameOf(c) && html`<span class="sub name" title=${c.name}>${c.name}</span>`}`;

const Tls = ({ connection: c }) => (c.ssl ? html`<${Badge} tone="ok">${c.ssl_protocol || 'TLS'}<//>` : html`<span class="muted">no</span>`);

// Columns of the list; several: there is more than one virtual host.
const columns = (several, clustered) => [
  { id: 'name', label: 'Name', fixed: true, sort: 'name', cell: (c) => html`<${Name} connection=${c} />` },
  { id: 'vhost', label: 'Virtual host', on: several && 'wide', sort: 'vhost', cell: (c) => nameCell(c.vhost) },
  { id: 'user', label: 'Username', on: 'wide', sort: 'user', cell: (c) => nameCell(c.user) },
  { id: 'state', label: 'State', on: true, sort: 'state', cell: (c) => html`<${State} object=${c} />` },
  { id: 'ssl', label: 'TLS', on: 'widest', sort: 'ssl', cell: (c) => html`<${Tls} connection=${c} />` },
  { id: 'tls', label: 'TLS details', cell: (c) => [c.ssl_key_exchange, c.ssl_cipher, c.ssl_hash].filter(Boolean).join(' ') },
  { id: 'protocol', label: 'Protocol', on: 'wide', sort: 'protocol', cell: (c) => c.protocol },
  { id: 'channels', label: 'Channels', on: 'wide', num: true, sort: 'channels', cell: (c) => count(c.channels) },
  { id: 'unacked', label: 'Unacked', on: true, num: true, sort: 'messages_unacknowledged', cell: (c) => count(c.messages_unacknowledged) },
  {
    id: 'client', label: 'Client', on: clustered ? 'huge' : 'widest',
    cell: (c) => html`<span class="clip">${client(c)}</span><span class="sub">${c.client_properties?.platform}</span>`,
  },
  { id: 'recv', label: 'From client', on: true, num: true, group: 'Network', sort: 'recv_oct_details.rate', cell: (c) => byteRate(c.recv_oct_details?.rate) },
  { id: 'send', label: 'To client', on: true, num: true, group: 'Network', sort: 'send_oct_details.rate', cell: (c) => byteRate(c.send_oct_details?.rate) },
  { id: 'recv_total', label: 'Received', num: true, group: 'Network', sort: 'recv_oct', cell: (c) => bytes(c.recv_oct) },
  { id: 'send_total', label: 'Sent', num: true, group: 'Network', sort: 'send_oct', cell: (c) => bytes(c.send_oct) },
  { id: 'node', label: 'Node', on: clustered && 'wide', group: 'Details', sort: 'node', cell: (c) => c.node },
  { id: 'channel_max', label: 'Channel limit', num: true, group: 'Details', sort: 'channel_max', cell: (c) => (c.channel_max === 0 ? 'none' : count(c.channel_max)) },
  { id: 'frame_max', label: 'Frame limit', num: true, group: 'Details', sort: 'frame_max', cell: (c) => (c.frame_max === 0 ? 'none' : bytes(c.frame_max)) },
  { id: 'auth', label: 'Login', group: 'Details', sort: 'auth_mechanism', cell: (c) => c.auth_mechanism },
  { id: 'timeout', label: 'Heartbeat', num: true, group: 'Details', sort: 'timeout', cell: (c) => (c.timeout ? `${c.timeout} s` : 'off') },
  { id: 'connected', label: 'Connected', group: 'Details', sort: 'connected_at', cell: (c) => time(c.connected_at) },
];

/** Follows the lead of a list of clients, which is complete only for a user who may monitor. */
export const onlyOwn = () => (may.monitor() ? '' : ' Without the tag “monitoring” you see only those of your own user.');

const none = html`
  <${Empty} icon="connections" title="No connections">
    If a client cannot connect, <a class="underlined" href="#/health">Health</a> shows the errors that it was sent.
  <//>`;

/** The page. */
export function Connections() {
  const { vhost, several, clustered } = useScope();
  return html`
    <${Page} title="Connections" lead=${`Clients that are currently connected.${onlyOwn()}`}>
      <${ServerList} id="connections" noun="connections" path=${vhost ? at('vhosts', vhost, 'connections') : '/connections'}
        columns=${columns(several, clustered)} keyOf=${(c) => c.name} empty=${none} stacks />
    <//>`;
}
