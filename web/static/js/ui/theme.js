/** The light or dark theme. It follows the system unless the user has chosen one. */
import { useEffect, useState } from '../core/dom.js';
import { getPref, setPref, usePref } from '../core/prefs.js';

const system = window.matchMedia('(prefers-color-scheme: dark)');
const wanted = () => getPref('theme', null) || (system.matches ? 'dark' : 'light');

/** Applies the theme. Called before the first render, to avoid a flash. */
export function applyTheme() {
  document.documentElement.dataset.theme = wanted();
}

/** The current theme as state: 'light' or 'dark'. */
export function useTheme() {
  const [chosen] = usePref('theme', null);
  const [, again] = useState(0);
  useEffect(() => {
    const listener = () => { applyTheme(); again((n) => n + 1); };
    system.addEventListener('change', listener);
    listener(); // the system's theme may have changed since the render
    return () => system.removeEventListener('change', listener);
  }, []);
  applyTheme();
  return chosen || (system.matches ? 'dark' : 'light');
}

/** Switches to the other theme. */
export function flipTheme() {
  setPref('theme', wanted() === 'dark' ? 'light' : 'dark');
  applyTheme();
}
