/**
 * Suspends polling of objects that are being deleted. Between the deletion and its response, a poll could
 * only get a 404.
 */
import { query, request } from './api.js';

/**
 * @typedef {object} Poller keeps one response up to date
 * @property {string} path under /api, with its query
 * @property {() => void} wake polls now
 * @property {() => void} cancel aborts the request in flight
 * @property {() => void} stop stops polling permanently
 */

/** All active pollers. @type {Set<Poller>} */
export const pollers = new Set();

const inProgress = new Set(); // deletions in progress, each a list of paths

const isUnder = (path, roots) => roots.some((root) => path === root || path.startsWith(`${root}/`) || path.startsWith(`${root}?`));

/** Whether a path names an object that is being deleted, or a part of one. @param {string} path */
export const isBeingDeleted = (path) => [...inProgress].some((roots) => isUnder(path, roots));

/**
 * Sends a DELETE. Pollers of the path and of paths below it pause meanwhile. They resume if the deletion
 * fails and stop if it succeeds. A page opened later polls again.
 * @param {string} path
 * @param {{parts?: string[], params?: Record<string, any>, headers?: Record<string,string>}} [options]
 * parts: other paths that the deletion removes; params: the query
 */
export async function del(path, { parts = [], params = {}, ...options } = {}) {
  const roots = [path, ...parts];
  const concerned = () => [...pollers].filter((p) => isUnder(p.path, roots));
  inProgress.add(roots);
  for (const p of concerned()) p.cancel();
  let gone = false;
  try {
    await request('DELETE', path + query(params), options);
    gone = true;
  } finally {
    inProgress.delete(roots);
    for (const p of concerned()) {
      if (gone) p.stop();
      else p.wake();
    }
  }
}
