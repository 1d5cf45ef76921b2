/** All channels. */
import { html } from '../core/dom.js';
import { at } from '../core/api.js';
import { channelHref } from '../core/router.js';
import { count, rate, rateOf } from '../core/format.js';
import { Page, State, Empty, Badge } from '../ui/parts.js';
import { ServerList } from '../ui/list.js';
import { nameCell } from '../ui/table.js';
import { useScope } from '../ui/shell.js';
import { onlyOwn } from './connections.js';

const countColumn = (id, label, on, extra) => ({ id, label, on, num: true, sort: id, cell: (c) => count(c[id]), ...extra });
const speed = (key, label, on) => ({
  id: key, label, on, num: true, group: 'Message rates', sort: `message_stats.${key}_details.rate`, cell: (c) => rate(rateOf(c.message_stats, key)),
});

/** Formats a channel's prefetch limits. @param {Record<string, any>} c a channel */
export function prefetch({ prefetch_count: own, global_prefetch_count: all }) {
  return [own && count(own), all && `${count(all)} (global)`].filter(Boolean).join(', ') || 'unlimited';
}

// Mode shows a channel's publishing mode as one letter.
const Mode = ({ channel: c }) => html`
  <span class="badges">
    ${c.confirm && html`<${Badge} title="Publishes are confirmed">C<//>`}
    ${c.transactional && html`<${Badge} title="Transactional">T<//>`}
  </span>`;

const Name = ({ channel: { name, number, user_provided_name: client } }) => html`
  <a class="strong clip name" title=${client || name} href=${channelHref(name)}>${client ? `${client} (${number})` : name}</a>
  ${client && html`<span class="sub name" title=${name}>${name}</span>`}`;

/** Columns of a list of channels. @param {boolean} several whether there is more than one virtual host */
export const channelColumns = (several, clustered = false) => [
  { id: 'name', label: 'Channel', fixed: true, sort: 'name', cell: (c) => html`<${Name} channel=${c} />` },
  { id: 'vhost', label: 'Virtual host', on: several && 'wide', sort: 'vhost', cell: (c) => nameCell(c.vhost) },
  { id: 'user', label: 'Username', on: 'wide', sort: 'user', cell: (c) => nameCell(c.user) },
  { id: 'node', label: 'Node', on: clustered && 'widest', sort: 'node', cell: (c) => c.node },
  { id: 'mode', label: 'Mode', on: 'widest', cell: (c) => html`<${Mode} channel=${c} />` },
  { id: 'state', label: 'State', on: 'wide', sort: 'state', cell: (c) => html`<${State} object=${c} />` },
  { id: 'consumers', label: 'Consumers', num: true, on: 'wide', sort: 'consumer_count', cell: (c) => count(c.consumer_count) },
  countColumn('messages_unconfirmed', 'Unconfirmed', 'huge'),
  { id: 'prefetch', label: 'Prefetch', on: 'widest', num: true, sort: 'prefetch_count', cell: prefetch },
  countColumn('messages_unacknowledged', 'Unacked', true),
  countColumn('messages_uncommitted', 'Uncommitted', false), countColumn('acks_uncommitted', 'Uncommitted acks', false),
  speed('publish', 'Publish', true), speed('confirm', 'Confirm', 'huge'),
  speed('drop_unroutable', 'Unroutable (drop)', 'huge'), speed('return_unroutable', 'Unroutable (return)', false),
  speed('deliver_get', 'Deliver / get', true), speed('redeliver', 'Redelivered', false), speed('ack', 'Ack', true),
];

const none = html`
  <${Empty} icon="channels" title="No open channels">
    Clients publish and consume on channels, which they open within a connection.
  <//>`;

/** The page. */
export function Channels() {
  const { vhost, several, clustered } = useScope();
  return html`
    <${Page} title="Channels" lead=${`Clients publish and consume on channels within their connections.${onlyOwn()}`}>
      <${ServerList} id="channels" noun="channels" path=${vhost ? at('vhosts', vhost, 'channels') : '/channels'}
        columns=${channelColumns(several, clustered)} keyOf=${(c) => c.name} empty=${none} stacks />
    <//>`;
}
