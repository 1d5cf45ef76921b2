/**
 * The logged-in user. The password is kept only in the memory of the page where it was typed, so that the
 * page survives a restart of the node. After a reload the page relies on the node's session cookie, which
 * scripts cannot read.
 *
 * All tabs of a browser share that cookie, so they also share the user's name, through localStorage. In case a tab
 * has missed a change, its requests name the user that it shows, and the node refuses the cookie of another one.
 */
import { useState, useEffect } from './dom.js';

const store = 'amqpd.session';
const listeners = new Set();

/** What a tab stores when the node no longer knows the cookie. A tab that has the password then gets a new cookie. */
const cookieLost = { name: '' };

let current = userOf(stored());
let whyEnded = '';

function stored() {
  try {
    return JSON.parse(localStorage.getItem(store));
  } catch {
    return null;
  }
}

function userOf(shared) {
  return shared?.name ? shared : null;
}

function show(next) {
  current = next;
  if (next) whyEnded = '';
  for (const listener of listeners) listener(next);
}

// change shows a user in all tabs.
function change(next) {
  try {
    if (next) localStorage.setItem(store, JSON.stringify({ ...next, authorization: undefined }));
    else localStorage.removeItem(store);
  } catch {
    // Without storage, the session lasts until the page is reloaded.
  }
  show(userOf(next));
}

// follow takes over what another tab has stored.
async function follow() {
  const [shared, own] = [stored(), current];
  if (shared?.name === cookieLost.name && own?.authorization) {
    const response = await remember();
    if (response?.ok && current === own) change(own);
    return;
  }
  const user = userOf(shared);
  show(user && { ...user, authorization: user.name === own?.name ? own.authorization : undefined });
}

window.addEventListener('storage', (e) => {
  if (e.key === store) follow();
});

/** The headers that say who sends a request. @returns {Record<string,string>} */
export function identity() {
  if (current?.authorization) return { Authorization: current.authorization };
  return current ? { 'X-Amqpd-Shown-User': encodeURIComponent(current.name) } : {};
}

/** @returns {{name: string, tags: string[], authorization?: string, ends?: number}|null} ends: ms, 0 for never */
export const session = () => current;

/** Why the last session of this tab has ended, or '' if the user has logged out. */
export const endOfSession = () => whyEnded;

/** The session as state. */
export function useSession() {
  const [value, set] = useState(current);
  useEffect(() => {
    listeners.add(set);
    set(current);
    return () => listeners.delete(set);
  }, []);
  return value;
}

/**
 * Returns the Authorization header for a user name and password.
 * @param {string} name @param {string} password
 */
export function basic(name, password) {
  const encoded = new TextEncoder().encode(`${name}:${password}`);
  return 'Basic ' + btoa(String.fromCharCode(...encoded));
}

const tagsOf = (whoami) => (Array.isArray(whoami.tags) ? whoami.tags : String(whoami.tags || '').split(','));

/** Starts a session once the API has identified the user. */
export function begin(whoami, authorization) {
  const minutes = Number(whoami.login_session_timeout) || 0;
  change({ name: whoami.name, tags: tagsOf(whoami), authorization, ends: minutes ? Date.now() + minutes * 60000 : 0 });
}

/** Takes over a change of the user's tags, so that the console offers what the user may do now. @param {Record<string, any>} [whoami] */
export function followTags(whoami) {
  if (current && whoami?.name === current.name && String(tagsOf(whoami)) !== String(current.tags)) change({ ...current, tags: tagsOf(whoami) });
}

/**
 * Asks the node for a session cookie, so that the page can be reloaded. Called at login, and after a restart
 * of the node, which loses its sessions.
 * @param {string|undefined} authorization from basic(); undefined if this page does not know the password
 */
export async function remember(authorization = current?.authorization) {
  if (!authorization) return null;
  const encoded = Uint8Array.from(atob(authorization.slice('Basic '.length)), (c) => c.charCodeAt(0));
  const [username, ...password] = new TextDecoder().decode(encoded).split(':');
  return login('POST', new URLSearchParams({ username, password: password.join(':') }));
}

/** Reacts to the node's refusal of this tab's password or cookie. */
export function expire() {
  whyEnded = current.authorization
    ? 'Your password has been changed, or your user has been deleted.'
    : 'Your session has ended. That happens after a while, when the node restarts, and when your password is changed.';
  const other = userOf(stored());
  if (other && other.name !== current.name) show(other);
  else change(current.authorization ? null : cookieLost);
}

/** Ends the session in all tabs and drops the credentials. @param {string} [why] is shown on the login page */
export function logout(why = '') {
  whyEnded = why;
  change(null);
}

/** Ends the session on the node as well. */
export function leave() {
  login('DELETE');
  logout();
}

const login = (method, body) => fetch('api/login', {
  method, body, credentials: 'same-origin', cache: 'no-store', keepalive: true, headers: { 'X-Requested-With': 'console' },
}).catch(() => null);

const has = (...tags) => !!current && tags.some((tag) => current.tags.includes(tag));

/** What the user's tags allow (management-api §3.1). Forbidden actions are not offered. */
export const may = {
  administer: () => has('administrator'),
  monitor: () => has('administrator', 'monitoring'),
  makePolicies: () => has('administrator', 'policymaker'),
  /** Changing exchanges, queues and messages. Permissions decide, but monitoring-only users are not offered it. */
  operate: () => has('administrator', 'policymaker', 'management'),
  /** @param {string} user the connection's owner */
  closeConnectionOf: (user) => has('administrator') || (has('management', 'policymaker') && current.name === user),
};
