/** The console's entry point: renders the page for the current URL, or the login form. */
import { html, render, useEffect, useState, useRef } from './core/dom.js';
import { useSession, session, begin, logout, remember } from './core/session.js';
import { get } from './core/api.js';
import { useRoute } from './core/router.js';
import { applyTheme } from './ui/theme.js';
import { Shell } from './ui/shell.js';
import { Loading, Page, Empty, Note } from './ui/parts.js';
import { closeAll } from './ui/dialog.js';
import { keepFocus } from './ui/focus.js';
import { Login } from './pages/login.js';
import { find } from './routes.js';

function View() {
  const route = useRoute();
  const user = useSession();
  useEffect(() => closeAll, [user?.name]);
  if (!user) return html`<${Login} />`;
  return html`<${Shell} key=${user.name}><${Current} route=${route} /><//>`;
}

// Current loads a page's module on first use.
function Current({ route }) {
  const [shown, set] = useState({ load: null, page: null, error: null });
  const { load, props, missing } = find(route.segments);
  const first = useRef(true);
  useReloadWhenBack(shown.error);
  useEffect(() => {
    if (!load) return undefined;
    let gone = false;
    load().then((page) => { if (!gone) set({ load, page, error: null }); }, (error) => { if (!gone) set({ load, page: null, error }); });
    return () => { gone = true; };
  }, [load]);
  const here = missing || shown.load === load;
  useEffect(() => {
    if (!here) return; // there is no heading to focus yet
    if (first.current) { first.current = false; return; }
    window.scrollTo(0, 0);
    document.getElementById('page-title')?.focus({ preventScroll: true });
  }, [route.key, here]);
  if (missing) {
    return html`
      <${Page} title="Not found">
        <${Empty} title="Page not found">The link may be incomplete, or come from another version of the console.<//>
      <//>`;
  }
  if (shown.error) {
    return html`
      <${Note} tone="bad" title="Part of the console could not be loaded">
        The node is not responding. The page reloads automatically when it is back.
      <//>`;
  }
  if (!here) return html`<${Loading} />`;
  return html`<${shown.page} key=${route.key} ...${props} query=${route.query} />`;
}

// useReloadWhenBack reloads the whole page as soon as the node responds, because browsers cache a
// failed module load.
function useReloadWhenBack(error) {
  useEffect(() => {
    if (!error) return undefined;
    const timer = setInterval(() => get('/whoami').then(() => remember()).then(() => location.reload(), () => {}), 2000);
    return () => clearInterval(timer);
  }, [error]);
}

function watchSession() {
  const known = session();
  if (known) get('/whoami').then((whoami) => { if (session() === known) begin(whoami, known.authorization); }, () => {});
  setInterval(() => {
    const current = session();
    if (current?.ends && Date.now() > current.ends) logout('Your session has reached its time limit.');
  }, 10000);
}

applyTheme();
keepFocus();
watchSession();
render(html`<${View} />`, document.getElementById('app'));
