/** The user list, and the form to add one. */
import { html, useEffect, useMemo, useRef, useState } from '../core/dom.js';
import { at } from '../core/api.js';
import { usePoll } from '../core/poll.js';
import { group } from '../core/group.js';
import { href } from '../core/router.js';
import { faultOfName, withVisibleEnds } from '../domain/names.js';
import { colonFault, limitsOf, tagList, usesConsole } from '../domain/users.js';
import { Page, Card, Badge, Empty } from '../ui/parts.js';
import { LocalList } from '../ui/list.js';
import { Form, Field, Select, Tick } from '../ui/forms.js';
import { Conflict, useEdit } from '../ui/edit.js';
import { ClientURLs } from '../ui/client-urls.js';
import { useScope } from '../ui/shell.js';
import { HiddenSpace, UserFields, userBody, userValues } from '../ui/user-fields.js';
import { say } from '../ui/dialog.js';
import { GuestNote } from './users-guest.js';

const Tags = ({ user: u }) => html`
  <span class="badges">${tagList(u.tags).map((t) => html`<${Badge} tone=${t === 'administrator' ? 'accent' : ''}>${t}<//>`)}</span>`;

function Access({ user: { vhosts } }) {
  if (!vhosts) return '–';
  return vhosts.length > 0
    ? html`<span class="clip">${vhosts.map(withVisibleEnds).join(', ')}</span>`
    : html`<${Badge} tone="warn" title="No permissions in any virtual host">No access<//>`;
}

const no = html`<span class="muted">no</span>`;

const Name = ({ name }) => html`<a class="strong clip" href=${href(['users', name])}>${name}</a><${HiddenSpace} name=${name} />`;

const columns = [
  { id: 'name', label: 'Name', fixed: true, by: (u) => u.name, cell: (u) => html`<${Name} name=${u.name} />` },
  { id: 'tags', label: 'Tags', on: true, by: (u) => tagList(u.tags).join(), cell: (u) => html`<${Tags} user=${u} />` },
  { id: 'vhosts', label: 'Can access virtual hosts', on: true, by: (u) => u.vhosts?.length, cell: (u) => html`<${Access} user=${u} />` },
  { id: 'password', label: 'Has password', on: true, by: (u) => !!u.password_hash, cell: (u) => (u.password_hash ? 'yes' : no) },
  { id: 'limits', label: 'Limits', on: true, cell: limitsOf },
];

/** The page. */
export function Users() {
  const poll = usePoll('/users?version=true');
  const permissions = usePoll('/permissions');
  const vhosts = useMemo(() => group(permissions.data, (p) => p.user, (p) => p.vhost), [permissions.data]);
  const rows = useMemo(() => poll.data?.map((u) => ({ ...u, vhosts: permissions.data && (vhosts.get(u.name) || []) })), [poll.data, vhosts]);
  return html`
    <${Page} title="Users" lead="The users that the broker itself keeps. Each user’s page lists their permissions.">
      ${poll.data?.some((u) => u.name === 'guest') && html`<${GuestNote} />`}
      <${LocalList} id="users" noun="users" rows=${rows} poll=${poll} columns=${columns} keyOf=${(u) => u.name} textOf=${(u) => u.name}
        empty=${html`<${Empty} icon="user" title="No users" />`} stacks />
      <${AddUser} known=${poll.data} />
    <//>`;
}

const fullAccess = { configure: '.*', write: '.*', read: '.*' };

function AddUser({ known }) {
  const { vhosts } = useScope();
  const [name, setName] = useState('');
  const edit = useEdit(known && name, known?.find((u) => u.name === name), (u) => ({ ...userValues(u), login: 'password', vhost: '' }));
  const f = { ...edit.values, name };
  const { on } = edit;
  const [added, setAdded] = useState(null);
  const exists = Boolean(edit.base);
  const nameFault = exists
    ? 'This user exists: its password and tags would be replaced'
    : faultOfName(name) || (usesConsole(tagList(f.tags)) ? colonFault(name) : '');
  const send = async () => {
    const grants = !exists && f.vhost !== '';
    // One request creates the user and its permissions, so a failure leaves neither.
    await edit.save(at('users', f.name), { ...userBody(f), permissions: grants ? { [f.vhost]: fullAccess } : undefined });
    if (exists) say(`User “${f.name}” updated`);
    else say(`User “${f.name}” created`, grants ? '' : 'Give it permissions in a virtual host on its page.');
    setAdded(grants ? f : null);
    setName('');
    edit.restart();
  };
  const hint = f.vhost
    ? 'The user may declare, delete, publish and consume there. You can narrow that on the user’s page.'
    : 'A client can connect only to a virtual host that its user has access to.';
  return html`
    <${Card} title="Add a user">
      <${Form} send=${send} button=${exists ? 'Replace user' : 'Add user'} danger=${exists} label="Add a user"
        disabled=${!exists && faultOfName(name) !== ''}>
        <${Field} label="Username" value=${f.name} set=${setName} required autocomplete="off"
          fault=${nameFault} />
        <${UserFields} values=${f} on=${on} />
        ${!exists && html`
          <${Select} label="Access to virtual host" value=${f.vhost} set=${on('vhost')} options=${[['', 'None yet'], ...vhosts]} hint=${hint} />`}
        <${Conflict} edit=${edit} />
      <//>
    <//>
    ${added && html`<${Added} key=${added.name} user=${added} />`}`;
}

// Added shows how a client connects as the new user. The broker keeps only a hash of the password, so this is the one
// moment at which the console can put the password into the URL.
function Added({ user }) {
  const [reveal, setReveal] = useState(false);
  const card = useRef(null);
  useEffect(() => {
    card.current.scrollIntoView({ block: 'center' });
  }, []);
  return html`
    <div ref=${card}>
      <${Card} title=${`Connect as “${user.name}”`}>
        ${user.login === 'password' ? html`
          <${ClientURLs} user=${user.name} password=${reveal ? user.password : undefined} vhost=${user.vhost} />
          <${Tick} label="Show the password in the URL" value=${reveal} set=${setReveal} />`
    : html`<p>This user has access to “${user.vhost}”, but no password. Its clients need another way to log in, such as a certificate.</p>`}
      <//>
    </div>`;
}
