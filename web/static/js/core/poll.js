/** Keeps data fresh by live updates or by polling. Polls immediately after a change, and not while the tab is hidden. */
import { useState, useEffect, useRef } from './dom.js';
import { get } from './api.js';
import { usePref } from './prefs.js';
import { pollers, isBeingDeleted } from './deletion.js';
import { follow, canFollow, isLive, onState, watchObjects } from './live.js';

const fallback = 5000; // polling interval in ms when live updates are unavailable
const longestRest = 60_000; // ms

/** The refresh intervals on offer: live, or milliseconds; 0 means manually. */
export const paces = [['live', 'real time'], [2000, 'every 2 s'], [5000, 'every 5 s'], [10000, 'every 10 s'], [30000, 'every 30 s'], [0, 'manually']];

/** Polls everything on the page again, after a change. */
export function refresh() {
  for (const active of pollers) active.wake();
}

/** For the header: the time of the last response, the last error, and whether updates are live. */
export const pulse = { at: 0, error: null, live: false, listeners: new Set() };

function beat(error) {
  pulse.error = error;
  if (!error) pulse.at = Date.now();
  for (const listener of pulse.listeners) listener();
}

onState(() => {
  pulse.live = isLive();
  for (const listener of pulse.listeners) listener();
});

/**
 * Returns the response to a GET and keeps it fresh.
 * @param {string|null} path under /api; null sends no request
 * @param {{once?: boolean, pace?: number, rest?: number, timeout?: number, load?: (signal: AbortSignal) => Promise<*>}} [options]
 * once: only when path changes and after changes made here;
 * rest: the pause after a request is at least so many times as long as it took; timeout: ms after which it counts as failed;
 * load: replaces the GET, for data that takes several requests, and path then only identifies that data
 * @returns {{data: *, error: import('./api.js').Failure|null, loading: boolean, again: () => void}} data of the previous path stays until the next response
 */
export function usePoll(path, options = {}) {
  const [pref] = usePref('refresh', 'live');
  const live = pref === 'live' && !options.once && !options.pace && !options.load && path !== null && canFollow(path);
  const pace = options.once ? 0 : options.pace ?? (pref === 'live' ? fallback : pref);
  const [state, set] = useState({ data: undefined, error: null, loading: path !== null, path });
  const wake = useRef(() => {});
  useEffect(() => {
    if (path === null) {
      set({ data: undefined, error: null, loading: false, path });
      return undefined;
    }
    const active = poller(path, { ...options, pace, live }, set);
    wake.current = active.wake;
    pollers.add(active);
    return () => {
      pollers.delete(active);
      active.stop();
    };
  }, [path, pace, live]);
  return { ...state, loading: state.loading || state.path !== path, again: () => wake.current() };
}

// poller polls path until stopped, except while it gets live updates or is being deleted. One
// request is in flight at a time, and a slow node is polled less often.
function poller(path, { pace, live, rest = 4, timeout = 0, load = (signal) => get(path, { signal }) }, set) {
  let timer = 0;
  let pushed = false;
  let abort = null;
  let stopped = false;
  const cancel = () => {
    clearTimeout(timer);
    abort?.abort();
  };
  const ask = async () => {
    cancel();
    if (stopped || isBeingDeleted(path)) return;
    const mine = new AbortController();
    abort = mine;
    const late = timeout && setTimeout(() => mine.abort(new Error('No answer in time')), timeout);
    const began = performance.now();
    try {
      const data = await load(mine.signal).finally(() => clearTimeout(late));
      if (stopped || abort !== mine) return;
      set({ data, error: null, loading: false, path });
      beat(null);
    } catch (error) {
      if (stopped || error.name === 'AbortError') return;
      const isOutage = error.status === 0 || error.status >= 502;
      if (isOutage && pace) error.advice += ' This page retries automatically.';
      set((old) => ({ data: old.path === path ? old.data : undefined, error, loading: false, path }));
      beat(isOutage ? error : null);
    }
    const took = performance.now() - began;
    if (pace && !pushed) timer = setTimeout(next, Math.max(pace, Math.min(took * rest, longestRest)));
  };
  const next = () => (document.hidden ? (timer = setTimeout(next, 1000)) : ask());
  ask();
  const leave = live ? follow(path, {
    data: (data) => {
      pushed = true;
      cancel();
      set({ data, error: null, loading: false, path });
      beat(null);
    },
    lost: () => {
      if (!pushed) return;
      pushed = false;
      next();
    },
  }) : () => {};
  const stop = () => {
    if (stopped) return;
    stopped = true;
    leave();
    cancel();
  };
  return { path, wake: ask, cancel, stop };
}

// The responses that change when an object of a kind is created or deleted. Lists with live updates
// need no entry.
const touched = {
  binding: /\/bindings|\/routing/, exchange: /\/bindings|\/routing/,
  policy: /^\/policies|\/routing/, 'operator-policy': /^\/operator-policies/,
  user: /^\/(users|whoami)/, permission: /permissions/, 'topic-permission': /topic-permissions/,
  vhost: /^\/vhosts/, 'vhost-limit': /limits/, 'user-limit': /limits/,
};
const gather = 300; // ms to collect events before polling
const changed = new Set();

watchObjects((objects, missed) => {
  const kinds = missed ? Object.keys(touched) : objects.map((o) => o.kind);
  for (const kind of kinds) if (touched[kind]) changed.add(touched[kind]);
  if (changed.size === 0) return;
  setTimeout(() => {
    const patterns = [...changed];
    changed.clear();
    for (const active of pollers) if (patterns.some((p) => p.test(active.path))) active.wake();
  }, gather);
});
