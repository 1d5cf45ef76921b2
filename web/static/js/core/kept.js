/** State that outlives its component, so that a visit to another tab or page loses no draft. It ends with a reload. */
import { useState, useEffect } from './dom.js';
import { session } from './session.js';

const values = new Map();
const listeners = new Set();

/**
 * Like useState. Each user has values of their own.
 * @template T
 * @param {*[]|null} names identify the value; with null, the value ends with the component
 * @param {() => T} initial
 * @returns {[T, (change: (old: T) => T) => void]}
 */
export function useKept(names, initial) {
  const [own, setOwn] = useState(initial);
  const [, redraw] = useState({});
  useEffect(() => {
    listeners.add(redraw);
    return () => listeners.delete(redraw);
  }, []);
  if (!names) return [own, setOwn];
  const key = JSON.stringify([session()?.name, ...names]);
  const present = () => values.get(key) ?? own;
  const set = (change) => { // an answer may arrive after the component that asked has gone
    values.set(key, change(present()));
    for (const listener of listeners) listener({});
  };
  return [present(), set];
}
