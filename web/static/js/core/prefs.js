/** User preferences stored in this browser: columns, theme, refresh, chart ranges. Never credentials. */
import { useState, useEffect } from './dom.js';

const prefix = 'amqpd.';
const listeners = new Set();

/**
 * Reads a preference.
 * @param {string} key
 * @param {*} fallback used if the preference is unset or storage is unavailable
 */
export function getPref(key, fallback) {
  try {
    const text = localStorage.getItem(prefix + key);
    return text === null ? fallback : JSON.parse(text);
  } catch {
    return fallback;
  }
}

/** Stores a preference and notifies its users. */
export function setPref(key, value) {
  try {
    localStorage.setItem(prefix + key, JSON.stringify(value));
  } catch {
    // Without storage, the preference is merely lost on the next visit.
  }
  for (const listener of listeners) listener(key, value);
}

/**
 * A preference as state: [value, set].
 * @param {string} key
 * @param {*} fallback
 */
export function usePref(key, fallback) {
  const [value, set] = useState(() => getPref(key, fallback));
  useEffect(() => {
    set(getPref(key, fallback));
    const listener = (changed, next) => { if (changed === key) set(next); };
    listeners.add(listener);
    return () => listeners.delete(listener);
  }, [key]);
  return [value, (next) => setPref(key, next)];
}
