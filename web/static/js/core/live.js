/**
 * Live updates: one event stream for everything that the page subscribes to. Without a stream, subscribers
 * are notified and fall back to polling.
 */
import { query } from './api.js';
import { session } from './session.js';
import { events, Refused } from './events.js';
import { apply } from './patch.js';

const maxTopics = 16; // topics per stream
const settle = 120; // ms to wait for a page's other subscriptions
const waits = { first: 1000, longest: 30000, busy: 30000, never: 600000 };

// Paths with live updates: lists and single objects whose statistics change continuously.
const followable = /^\/(overview|cluster|(nodes|connections|channels|vhosts)(\/[^/?]+)?|(queues|exchanges)(\/[^/?]+){0,2})(\?.*)?$/;

/** Whether a path supports live updates. @param {string} path under /api, with its query */
export const canFollow = (path) => followable.test(path);

/**
 * @typedef {object} Listener
 * @property {(data: *) => void} data receives the response whenever it changes
 * @property {() => void} lost live updates have stopped; the listener must poll
 */

/** @type {Map<string, {listeners: Set<Listener>, base: *}>} */
const topics = new Map();
const watchers = new Set();
let kept = 0; // callers that want a stream even without topics
let current = null; // the open stream: {key, abort, on}
let timer = 0;
let wait = waits.first;
let notBefore = 0;
let lastEvent = { key: null, id: '' }; // the last event id, and the topics it belongs to

/** Whether the stream is open. */
export const isLive = () => !!current?.on;

const states = new Set();
const notifyState = () => { for (const listener of states) listener(); };

/** Registers a listener for when the stream opens or closes. @param {() => void} listener */
export const onState = (listener) => states.add(listener);

/**
 * Subscribes to the response of a path.
 * @param {string} path @param {Listener} listener
 * @returns {() => void} unsubscribes
 */
export function follow(path, listener) {
  if (!topics.has(path)) topics.set(path, { listeners: new Set(), base: undefined });
  topics.get(path).listeners.add(listener);
  soon(settle);
  return () => {
    const topic = topics.get(path);
    topic.listeners.delete(listener);
    if (topic.listeners.size === 0) topics.delete(path);
    soon(settle);
  };
}

/** Keeps the stream open even without subscriptions. @returns {() => void} releases it */
export function keep() {
  kept++;
  soon(settle);
  return () => { kept--; soon(settle); };
}

/**
 * Registers a watcher for created and deleted objects.
 * @param {(objects: {kind: string, action: string, vhost?: string, name: string}[], missed: boolean) => void} watcher
 * missed: the node has already discarded some events
 */
export const watchObjects = (watcher) => watchers.add(watcher);

document.addEventListener('visibilitychange', () => soon(0));

function soon(ms) {
  clearTimeout(timer);
  timer = setTimeout(sync, Math.max(ms, notBefore - Date.now()));
}

// sync opens the stream that the page needs, unless it is already open. There is no stream while
// the tab is hidden or nobody is logged in.
function sync() {
  const wanted = [...topics.keys()].sort().slice(0, maxTopics);
  const key = !session() || document.hidden || kept + wanted.length === 0 ? null : [session().name, ...wanted].join('\n');
  if ((current?.key ?? null) === key) return;
  current?.abort.abort();
  current = null;
  if (key !== null) {
    open(key, wanted);
    return;
  }
  notifyState();
  for (const topic of topics.values()) notify(topic, 'lost');
}

// open reads the stream until it ends. It resumes after the last received event if the topics are
// the same.
async function open(key, wanted) {
  const mine = { key, abort: new AbortController(), on: false };
  current = mine;
  const path = `/events${query({ objects: 'all' })}${wanted.map((t) => `&topic=${encodeURIComponent(t)}`).join('')}`;
  const known = lastEvent.key === key && wanted.every((t) => topics.get(t)?.base !== undefined);
  if (!known) lastEvent = { key, id: '' };
  let pause = 0;
  try {
    await events(path, { signal: mine.abort.signal, after: lastEvent.id, onEvent: (event) => { if (current === mine) handleEvent(mine, event); } });
  } catch (error) {
    if (error instanceof Refused) pause = error.status === 429 || error.status === 503 ? waits.busy : waits.never;
  }
  if (current !== mine) return; // another stream has replaced this one
  current = null;
  notifyState();
  for (const topic of topics.values()) notify(topic, 'lost');
  wait = mine.on ? waits.first : Math.min(wait * 2, waits.longest);
  notBefore = Date.now() + (pause || wait);
  soon(0);
}

const notify = (topic, what, ...args) => { for (const listener of [...topic.listeners]) listener[what](...args); };

function handleEvent(stream, { name, id, data }) {
  if (!stream.on) {
    stream.on = true;
    notifyState();
    // A resumed stream does not resend unchanged topics, so replay them.
    if (lastEvent.id) for (const topic of topics.values()) if (topic.base !== undefined) notify(topic, 'data', topic.base);
  }
  if (id) lastEvent.id = id;
  const topic = topics.get(data.topic);
  if (name === 'objects') {
    for (const watcher of watchers) watcher(data.objects || [], !!data.missed);
  } else if (name === 'state' && topic) {
    topic.base = data.state;
    notify(topic, 'data', topic.base);
  } else if (name === 'patch' && topic) {
    try {
      topic.base = apply(topic.base, data.patch);
    } catch {
      lastEvent = { key: null, id: '' };
      stream.abort.abort(); // out of sync: the next stream starts with full responses
      return;
    }
    notify(topic, 'data', topic.base);
  } else if (name === 'refused' && topic) {
    topic.base = undefined;
    notify(topic, 'lost');
  }
}
