/** The virtual host list, and the form to add one. */
import { html, useMemo, useState } from '../core/dom.js';
import { at, get } from '../core/api.js';
import { session } from '../core/session.js';
import { usePoll } from '../core/poll.js';
import { group } from '../core/group.js';
import { href } from '../core/router.js';
import { bytes, byteRate, count, rate, rateOf } from '../core/format.js';
import { faultOfName } from '../domain/names.js';
import { tagList } from '../domain/users.js';
import { Page, Card, Empty, State, Badge } from '../ui/parts.js';
import { LocalList } from '../ui/list.js';
import { Form, Field, Select } from '../ui/forms.js';
import { Conflict, useEdit } from '../ui/edit.js';
import { HiddenSpace } from '../ui/user-fields.js';
import { say } from '../ui/dialog.js';

// vhostState is the worst state of a virtual host on its nodes.
const vhostState = (v) => Object.values(v.cluster_state || {}).find((s) => s !== 'running') || 'running';

const number = (id, label, valueOf, format, on) => ({ id, label, on: on ?? true, num: true, by: (v) => valueOf(v) ?? 0, cell: (v) => format(valueOf(v) ?? 0) });

function usersOf({ users }) {
  if (!users) return '–';
  return users.length > 0 ? html`<span class="clip narrow" title=${users.join(', ')}>${users.join(', ')}</span>` : html`<${Badge} tone="warn">No users<//>`;
}

const nameOf = ({ name }) => html`<a class="strong clip name wrapped" href=${href(['vhosts', name])}>${name}</a><${HiddenSpace} name=${name} />`;

const columns = [
  { id: 'name', label: 'Name', fixed: true, by: (v) => v.name, cell: nameOf },
  { id: 'users', label: 'Users', on: true, cell: usersOf },
  { id: 'state', label: 'State', on: true, by: vhostState, cell: (v) => html`<${State} state=${vhostState(v)} />` },
  { id: 'description', label: 'Description', on: true, by: (v) => v.description, cell: (v) => html`<span class="clip wrapped">${v.description}</span>` },
  { id: 'tags', label: 'Tags', on: false, cell: (v) => tagList(v.tags).map((t) => html`<${Badge}>${t}<//> `) },
  { id: 'type', label: 'Default queue type', cell: (v) => v.default_queue_type },
  number('ready', 'Ready', (v) => v.messages_ready, count), number('unacked', 'Unacked', (v) => v.messages_unacknowledged, count),
  number('total', 'Total', (v) => v.messages, count, 'huge'), number('stored', 'Stored', (v) => v.stored_bytes, bytes),
  number('recv', 'From client', (v) => v.recv_oct_details?.rate, byteRate, 'huge'), number('send', 'To client', (v) => v.send_oct_details?.rate, byteRate, 'huge'),
  number('publish', 'Publish', (v) => rateOf(v.message_stats, 'publish'), rate),
  number('deliver', 'Deliver / get', (v) => rateOf(v.message_stats, 'deliver_get'), rate),
];

/** The page. */
export function Vhosts() {
  const poll = usePoll('/vhosts?version=true');
  const permissions = usePoll('/permissions');
  const users = useMemo(() => group(permissions.data, (p) => p.vhost, (p) => p.user), [permissions.data]);
  const rows = useMemo(() => poll.data?.map((v) => ({ ...v, users: permissions.data && (users.get(v.name) || []) })), [poll.data, users]);
  return html`
    <${Page} title="Virtual hosts" lead="Isolated namespaces in one broker, each with its own queues and exchanges.">
      <${LocalList} id="vhosts" noun="virtual hosts" rows=${rows} poll=${poll} columns=${columns} keyOf=${(v) => v.name} textOf=${(v) => v.name}
        empty=${html`<${Empty} title="No virtual hosts" />`} stacks />
      <${AddVhost} known=${poll.data} />
    <//>`;
}

const types = [['', 'Node default'], ['classic', 'Classic'], ['quorum', 'Quorum'], ['stream', 'Stream']];

const valuesOf = (v) => ({ description: v?.description ?? '', tags: tagList(v?.tags).join(', '), type: v?.metadata?.default_queue_type ?? '' });

function AddVhost({ known }) {
  const [name, setName] = useState('');
  const edit = useEdit(known && name, known?.find((v) => v.name === name), valuesOf);
  const f = { ...edit.values, name };
  const { on } = edit;
  const exists = Boolean(edit.base);
  const send = async () => {
    const body = { description: f.description, tags: f.tags };
    const chosen = f.type !== valuesOf(edit.base).type; // the type that is shown may be the node’s default
    if (chosen) Object.assign(body, { default_queue_type: f.type || 'undefined' });
    await edit.save(at('vhosts', f.name), body);
    // The node grants nothing to a user whose permissions come from LDAP or a token.
    const granted = !exists && (await get(at('vhosts', f.name, 'permissions')).catch(() => [])).some((p) => p.user === session()?.name);
    say(`Virtual host “${f.name}” ${exists ? 'updated' : 'created'}`, granted ? 'You have all permissions in it.' : '');
    setName('');
    edit.restart();
  };
  return html`
    <${Card} title="Add a virtual host">
      <${Form} send=${send} button=${exists ? 'Update virtual host' : 'Add virtual host'} label="Add a virtual host"
        disabled=${!exists && faultOfName(name) !== ''}>
        <${Field} label="Name" value=${f.name} set=${setName} required
          fault=${exists ? 'This virtual host exists, and would be updated' : faultOfName(name)} />
        <${Field} label="Description" value=${f.description} set=${on('description')} />
        <${Field} label="Tags" value=${f.tags} set=${on('tags')} hint="Separated by commas" />
        <${Select} label="Default queue type" value=${f.type} set=${on('type')} options=${types} hint="For queues declared without a type" />
        <${Conflict} edit=${edit} />
      <//>
    <//>`;
}
