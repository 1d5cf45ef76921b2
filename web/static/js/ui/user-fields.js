/** Password and tags of a user, for adding and updating. */
import { html } from '../core/dom.js';
import { hiddenSpace } from '../domain/names.js';
import { tagWords, allowed, tagList } from '../domain/users.js';
import { Field, Select } from './forms.js';
import { Badge } from './parts.js';

/** Marks a name that looks like another, because it has a space at an end. @param {{name: string}} props */
export const HiddenSpace = ({ name }) => hiddenSpace(name) && html`<span> <${Badge} tone="warn">${hiddenSpace(name)}<//></span>`;

const keep = ['keep', 'Keep the current password'];
const logins = [['password', 'With a password'], ['none', 'No password: password login disabled']];

/** @param {{values: Record<string, any>, on: Function, update?: boolean}} props values: login, password, again, tags */
export function UserFields({ values: f, on, update }) {
  const tags = tagList(f.tags);
  const flip = (tag) => on('tags')((tags.includes(tag) ? tags.filter((t) => t !== tag) : [...tags, tag]).join(', '));
  return html`
    <${Select} label="Login" value=${f.login} set=${on('login')} options=${update ? [keep, ...logins] : logins} />
    ${f.login === 'password' && html`
      <${Field} label="Password" type="password" value=${f.password} set=${on('password')} required autocomplete="new-password" />
      <${Field} label="Password again" type="password" value=${f.again} set=${on('again')} required autocomplete="new-password"
        fault=${f.again && f.again !== f.password ? 'The passwords differ' : ''} />`}
    <${Field} label="Tags" value=${f.tags} set=${on('tags')} wide hint=${allowed(tags)} placeholder="none" />
    <div class="wide chips" role="group" aria-label="Known tags">
      ${tagWords.map(([tag, label, words]) => html`
        <button key=${tag} type="button" class="chip" aria-pressed=${String(tags.includes(tag))} title=${words} onClick=${() => flip(tag)}>
          ${tags.includes(tag) ? '✓' : '+'} ${label}</button>`)}
      <button type="button" class="chip" onClick=${() => on('tags')('')}>None</button>
    </div>`;
}

/** The values of the fields for a user, or for a new one. @param {Record<string, any>} [user] */
export function userValues(user) {
  const existing = user?.password_hash ? 'keep' : 'none';
  return { login: user ? existing : 'password', password: '', again: '', tags: tagList(user?.tags).join(', ') };
}

/** The body of PUT users. With keep, the current hash is sent back. @param {Record<string, any>} f @param {Record<string, any>} [user] */
export function userBody(f, user) {
  const body = { tags: tagList(f.tags).join(',') };
  if (f.login === 'keep') Object.assign(body, { password_hash: user.password_hash, hashing_algorithm: user.hashing_algorithm });
  else if (f.login === 'none') body.password_hash = '';
  else {
    if (f.password !== f.again) throw Object.assign(new Error('The two passwords differ'), { advice: 'Type the same password in both fields.', reason: '' });
    body.password = f.password;
  }
  return body;
}
