/** Permissions of a user or in a virtual host: lists with Clear, and forms to set them. */
import { html, useState } from '../core/dom.js';
import { at, exchangeName } from '../core/api.js';
import { del } from '../core/deletion.js';
import { usePoll, refresh } from '../core/poll.js';
import { href } from '../core/router.js';
import { exchangeLabel } from '../core/format.js';
import { SmallTable } from './table.js';
import { Fold, Empty, Loaded } from './parts.js';
import { Form, Field, Select } from './forms.js';
import { HiddenSpace } from './user-fields.js';
import { Conflict, useEdit } from './edit.js';
import { withDefinitionKept } from './bin.js';
import { confirm, say } from './dialog.js';
import { useVhosts, useNames } from './choices.js';

const nothing = html`<span class="muted">nothing</span>`;
const pattern = (key, label) => ({ id: key, label, cell: (p) => (p[key] === '' ? nothing : html`<code class="clip wrapped">${p[key]}</code>`) });
const patterns = [pattern('configure', 'Configure'), pattern('write', 'Write'), pattern('read', 'Read')];
const action = (run, whatOf) => ({
  id: 'act', label: '', act: true,
  cell: (p) => html`
    <button type="button" class="btn danger small" aria-label=${`Clear ${whatOf(p)} of ${p.user} in ${p.vhost}`} onClick=${() => run(p)}>Clear</button>`,
});
const vhostCell = (p) => html`<a class="strong" href=${href(['vhosts', p.vhost])}>${p.vhost}</a><${HiddenSpace} name=${p.vhost} />`;
const userCell = (p) => html`<a class="strong" href=${href(['users', p.user])}>${p.user}</a><${HiddenSpace} name=${p.user} />`;

const subject = (of) => (of === 'user'
  ? { id: 'vhost', label: 'Virtual host', by: (p) => p.vhost, cell: vhostCell }
  : { id: 'user', label: 'User', by: (p) => p.user, cell: userCell });

const exchange = { id: 'exchange', label: 'Exchange', cell: (p) => exchangeLabel(p.exchange) };

const clear = (p) => confirm(withDefinitionKept({
  title: `Clear the permissions of ${p.user}?`, action: 'Clear',
  lost: [`what “${p.user}” may do in the virtual host “${p.vhost}”`],
  run: () => del(at('permissions', p.vhost, p.user)), next: refresh,
}));
const clearTopic = (p) => confirm(withDefinitionKept({
  title: `Clear the topic permissions on “${exchangeLabel(p.exchange)}” of ${p.user}?`, action: 'Clear',
  lostTitle: 'This lifts a restriction',
  lost: [`“${p.user}” may then use every routing key on this exchange, as far as its permissions in the virtual host “${p.vhost}” allow.`],
  run: () => del(at('topic-permissions', p.vhost, p.user, exchangeName(p.exchange))), next: refresh,
}));
const clearColumn = action(clear, () => 'the permissions');
const clearTopicColumn = action(clearTopic, (p) => `the topic permissions on ${exchangeLabel(p.exchange)}`);

/**
 * @param {{of: 'user'|'vhost', name: string}} props the user or virtual host whose permissions are shown
 */
export function Permissions({ of, name }) {
  const poll = usePoll(at(of === 'user' ? 'users' : 'vhosts', name, 'permissions') + '?version=true');
  const topic = usePoll(at(of === 'user' ? 'users' : 'vhosts', name, 'topic-permissions') + '?version=true');
  const none = html`
    <${Empty} icon="user" title="No permissions">
      ${of === 'user' ? 'This user cannot use any virtual host.' : 'None of the broker’s own users can use this virtual host.'} Set a permission below.
    <//>`;
  return html`
    <${Fold} id=${`${of}.permissions`} title="Permissions" count=${poll.data?.length}>
      <${Loaded} poll=${poll}>${(rows) => html`
        <${SmallTable} label="Permissions" columns=${[subject(of), ...patterns, clearColumn]} rows=${rows} stacks
          keyOf=${(p) => `${p.user} ${p.vhost}`} empty=${none} />`}<//>
      <${SetPermission} of=${of} name=${name} rows=${poll.data} />
    <//>
    <${Fold} id=${`${of}.topic`} title="Topic permissions" count=${topic.data?.length} open=${false}>
      <p class="muted prose">They restrict the routing keys allowed on a topic exchange. Without an entry, all keys are allowed.</p>
      <${Loaded} poll=${topic}>${(rows) => html`
        <${SmallTable} label="Topic permissions" columns=${[subject(of), exchange, ...patterns.slice(1), clearTopicColumn]} rows=${rows} stacks
          keyOf=${(p) => `${p.user} ${p.vhost} ${p.exchange}`} empty=${html`<p class="muted">None are set.</p>`} />`}<//>
      <${SetTopic} of=${of} name=${name} rows=${topic.data} />
    <//>`;
}

function Other({ of, value, set }) {
  const vhosts = useVhosts((list) => { if (of === 'user' && !value) set(list[0]); });
  const users = usePoll(of === 'vhost' ? '/users?columns=name' : null, { once: true });
  const names = of === 'user' ? vhosts : (users.data || []).map((u) => u.name);
  if (of === 'vhost' && !value && names.length) set(names[0]);
  return html`<${Select} label=${of === 'user' ? 'Virtual host' : 'User'} value=${value} set=${set} options=${names} />`;
}

const whose = (of, name, other) => (of === 'user' ? [other, name] : [name, other]);

const patternsOf = (p) => ({ configure: p?.configure ?? '.*', write: p?.write ?? '.*', read: p?.read ?? '.*' });

function SetPermission({ of, name, rows }) {
  const [other, setOther] = useState('');
  const [vhost, user] = whose(of, name, other);
  const edit = useEdit(rows && other, rows?.find((p) => p.vhost === vhost && p.user === user), patternsOf);
  const { values: f, on } = edit;
  const send = async () => {
    await edit.save(at('permissions', vhost, user), f);
    say('Permission set');
  };
  return html`
    <${Form} send=${send} button="Set permission" label="Set permission" disabled=${!other || !rows}>
      <${Other} of=${of} value=${other} set=${setOther} />
      <${Field} label="Configure regexp" value=${f.configure} set=${on('configure')} hint="Names it may declare and delete. Empty: none." />
      <${Field} label="Write regexp" value=${f.write} set=${on('write')} hint="Exchanges it may publish to." />
      <${Field} label="Read regexp" value=${f.read} set=${on('read')} hint="Queues it may consume from." />
      <${Conflict} edit=${edit} />
    <//>`;
}

function SetTopic({ of, name, rows }) {
  const [other, setOther] = useState('');
  const [topic, setTopic] = useState('amq.topic');
  const [vhost, user] = whose(of, name, other);
  const own = rows?.filter((p) => p.vhost === vhost && p.user === user) ?? []; // these have one version together
  const present = own.find((p) => p.exchange === topic) ?? (own[0] && { version: own[0].version });
  const edit = useEdit(rows && [other, topic], present, patternsOf);
  const { values: f, on } = edit;
  const exchanges = useNames('exchanges', vhost);
  const send = async () => {
    await edit.save(at('topic-permissions', vhost, user), { exchange: topic, write: f.write, read: f.read });
    say('Topic permission set');
  };
  return html`
    <${Form} send=${send} button="Set topic permission" label="Set topic permission" disabled=${!other || !rows}>
      <${Other} of=${of} value=${other} set=${setOther} />
      <${Field} label="Exchange" value=${topic} set=${setTopic} list=${exchanges} />
      <${Field} label="Write regexp" value=${f.write} set=${on('write')} hint="Routing keys it may publish with." />
      <${Field} label="Read regexp" value=${f.read} set=${on('read')} hint="Routing keys it may bind with." />
      <${Conflict} edit=${edit} />
    <//>`;
}
