/** Rendering: preact, its hooks, and html`…` for markup without a build step. */
import { h, render, createContext } from '../../vendor/preact.js';
import { useState, useEffect, useLayoutEffect, useRef, useMemo, useContext } from '../../vendor/preact-hooks.js';
import htm from '../../vendor/htm.js';

/** Creates elements from a template. Values become attributes, children or text, never markup. */
export const html = htm.bind(h);
export { render, createContext };
export { useState, useEffect, useLayoutEffect, useRef, useMemo, useContext };

/**
 * Joins class names, omitting falsy ones.
 * @param {...(string|false|null|undefined)} names
 */
export const cx = (...names) => names.filter(Boolean).join(' ');

let ids = 0;

/**
 * Returns an id that is unique on the page. Preact's own useId restarts in each root, and dialogs have their
 * own root.
 */
export const useId = () => useState(() => `id-${++ids}`)[0];

/** Whether a media query matches, as state. @param {string} text */
export function useMedia(text) {
  const query = useMemo(() => window.matchMedia(text), [text]);
  const [matches, set] = useState(query.matches);
  useEffect(() => {
    const listener = () => set(query.matches);
    query.addEventListener('change', listener);
    listener(); // the window may have changed since the render
    return () => query.removeEventListener('change', listener);
  }, [query]);
  return matches;
}
