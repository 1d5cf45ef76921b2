/** One user: tags, permissions and login settings. */
import { html } from '../core/dom.js';
import { at } from '../core/api.js';
import { del } from '../core/deletion.js';
import { session } from '../core/session.js';
import { usePoll } from '../core/poll.js';
import { go, href } from '../core/router.js';
import { plural } from '../core/format.js';
import { allowed, colonFault, limitsOf, tagList, usesConsole } from '../domain/users.js';
import { Page, Fold, Loaded, Badge, Note, Card, Facts } from '../ui/parts.js';
import { Icon } from '../ui/icons.js';
import { Form } from '../ui/forms.js';
import { Conflict, useEdit } from '../ui/edit.js';
import { HiddenSpace, UserFields, userBody, userValues } from '../ui/user-fields.js';
import { Permissions } from '../ui/permissions.js';
import { withDefinitionKept } from '../ui/bin.js';
import { confirm, say } from '../ui/dialog.js';

/** @param {{name: string}} props */
export function UserPage({ name }) {
  const poll = usePoll(`${at('users', name)}?version=true`);
  const permissions = usePoll(at('users', name, 'permissions'));
  const u = poll.data;
  const tags = tagList(u?.tags);
  const remove = () => confirm(withDefinitionKept({
    title: `Delete the user “${name}”?`, action: 'Delete user',
    lost: [
      `the user and its permissions${permissions.data ? ` in ${plural(permissions.data.length, 'virtual host')}` : ''}`,
      'clients that log in as this user can no longer connect',
      ...(name === session()?.name ? ['this is you: your session ends'] : []),
    ],
    run: () => del(at('users', name)), said: `User “${name}” deleted`, next: () => go(href(['users'])),
  }));
  return html`
    <${Page} title=${name} crumbs=${[['Users', '#/users']]}
      tags=${html`<${HiddenSpace} name=${name} />${tags.map((t) => html`<${Badge} tone=${t === 'administrator' ? 'accent' : ''}>${t}<//>`)}`}
      actions=${html`<button type="button" class="btn danger" onClick=${remove}><${Icon} name="trash" />Delete user</button>`}>
      <${Loaded} poll=${poll}>${(user) => html`
        ${permissions.data?.length === 0 && html`
          <${Note} tone="warn" title="This user has no permissions">Its clients cannot connect to any virtual host. Set a permission below.<//>`}
        ${usesConsole(tags) && colonFault(name) && html`
          <${Note} tone="warn" title=${colonFault(name)}>Its clients can still connect. For the console, add a user with another name.<//>`}
        <${Card} title="Details"><${Facts} items=${details(user)} /><//>
        <${Permissions} of="user" name=${name} />
        <${Update} user=${user} />
      `}<//>
    <//>`;
}

// A PBKDF2 hash is stored under the name of SHA-256, and differs by its 52 bytes (internal/auth/password.go).
const pbkdf2Length = 72; // in base64

function hashOf(user) {
  const name = user.hashing_algorithm?.replace('rabbit_password_hashing_', '');
  if (name === 'pbkdf2_sha256') return 'PBKDF2 with SHA-256, as in RabbitMQ 4.4';
  return name === 'sha256' && user.password_hash.length === pbkdf2Length ? 'PBKDF2 with SHA-256, which RabbitMQ cannot use' : name;
}

const details = (user) => [
  ['Access', allowed(tagList(user.tags))],
  ['Can log in with password', user.password_hash ? 'yes' : 'no'],
  ['Password hash', user.password_hash && hashOf(user)],
  ['Limits', limitsOf(user)],
];

function Update({ user }) {
  const edit = useEdit(user.name, user, userValues);
  const { values: f, on } = edit;
  const send = async () => {
    await edit.save(at('users', user.name), userBody(f, user));
    say(`User “${user.name}” updated`);
  };
  return html`
    <${Fold} id="user.update" title="Update this user" open=${false}>
      <${Form} send=${send} button="Update user" label="Update this user">
        <${UserFields} values=${f} on=${on} update />
        <${Conflict} edit=${edit} />
      <//>
    <//>`;
}
