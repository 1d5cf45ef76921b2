/**
 * The logged-in user. The password is kept only in the memory of the page where it was typed, so that the
 * page survives a restart of the node. After a reload the page relies on the node's session cookie, which
 * scripts cannot read.
 */
import { useState, useEffect } from './dom.js';

const store = 'amqpd.session';
const listeners = new Set();
let current = load();

function load() {
  try {
    const kept = JSON.parse(sessionStorage.getItem(store));
    return kept && { ...kept, authorization: undefined }; // earlier versions stored it
  } catch {
    return null;
  }
}

function change(next) {
  current = next;
  try {
    if (next) sessionStorage.setItem(store, JSON.stringify({ ...next, authorization: undefined }));
    else sessionStorage.removeItem(store);
  } catch {
    // Without storage, the session lasts until the page is reloaded.
  }
  for (const listener of listeners) listener(next);
}

/** @returns {{name: string, tags: string[], authorization?: string, ends?: number}|null} ends: ms, 0 for never */
export const session = () => current;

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

/** Starts a session once the API has identified the user. */
export function begin(whoami, authorization) {
  const tags = Array.isArray(whoami.tags) ? whoami.tags : String(whoami.tags || '').split(',');
  const minutes = Number(whoami.login_session_timeout) || 0;
  change({ name: whoami.name, tags, authorization, ends: minutes ? Date.now() + minutes * 60000 : 0 });
}

/**
 * Asks the node for a session cookie, so that the page can be reloaded. Called at login, and after a restart
 * of the node, which loses its sessions.
 * @param {string|undefined} authorization from basic(); undefined if this page does not know the password
 */
export async function remember(authorization = current?.authorization) {
  if (!authorization) return;
  const encoded = Uint8Array.from(atob(authorization.slice('Basic '.length)), (c) => c.charCodeAt(0));
  const [username, ...password] = new TextDecoder().decode(encoded).split(':');
  await login('POST', new URLSearchParams({ username, password: password.join(':') }));
}

/** Ends the session in this tab and drops the credentials. */
export function logout() {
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
