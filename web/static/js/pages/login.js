/** The login page. */
import { html, useState, useEffect } from '../core/dom.js';
import { get } from '../core/api.js';
import { begin, basic, endOfSession, remember } from '../core/session.js';
import { colonFault } from '../domain/users.js';
import { Logo } from '../ui/icons.js';
import { Field } from '../ui/forms.js';
import { ErrorNote, Note } from '../ui/parts.js';

/** Why a login at the identity provider has failed, by the outcome that the node puts into the URL. */
const failures = new Map([
  ['expired', 'The login took too long. Try again.'],
  ['refused', 'The login was refused.'],
  ['untagged', 'This user may not use the console.'],
  ['unreachable', 'The identity provider gave no token. The node’s log says why.'],
]);

/** The key under which the page's address waits while the browser is at the identity provider. */
const wanted = 'amqpd.wanted';

/** Sends the browser to the identity provider. @param {number} choice the index of the login */
function signOn(choice) {
  try {
    sessionStorage.setItem(wanted, location.hash);
  } catch {
    // Without storage, the login leads to the overview.
  }
  location.assign('api/login/oauth?' + new URLSearchParams({ console: new URL('.', location.href).href, choice: String(choice) }));
}

/** Returns the outcome of a login at the identity provider, or null, and restores the address from before. */
function signOnOutcome() {
  const outcome = new URLSearchParams(location.search).get('sso');
  if (!outcome) return null;
  history.replaceState(null, '', location.pathname);
  try {
    location.hash = sessionStorage.getItem(wanted) || '';
  } catch {
    // See signOn.
  }
  return outcome;
}

/** Asks for credentials and starts a session. The URL is kept, so deep links work. */
export function Login() {
  const [name, setName] = useState('');
  const [password, setPassword] = useState('');
  const [error, setError] = useState(null);
  const [busy, setBusy] = useState(false);
  const [offered, setOffered] = useState({ choices: [], password: true });
  const [failure, setFailure] = useState('');
  useEffect(() => {
    document.title = 'Log in · amqpd';
    const outcome = signOnOutcome();
    if (outcome === 'done') get('/whoami').then((whoami) => begin(whoami), setError);
    else setFailure(failures.get(outcome) || '');
    get('/auth').then((a) => setOffered({ choices: a.oauth_choices || [], password: !a.oauth_disable_basic_auth }), () => null);
  }, []);
  const submit = async (e) => {
    e.preventDefault();
    setBusy(true);
    setError(null);
    const authorization = basic(name, password);
    try {
      const whoami = await get('/whoami', { authorization });
      await remember(authorization);
      begin(whoami, authorization);
    } catch (err) {
      setError(err);
      setPassword('');
      setBusy(false);
    }
  };
  return html`
    <main class="login">
      <form onSubmit=${submit} aria-label="Log in">
        <h1 class="brand"><${Logo} /><span>amqpd</span></h1>
        <p class="muted">Management console of this message broker.</p>
        ${endOfSession() && !error && html`<${Note} title="Log in again">${endOfSession()}<//>`}
        ${offered.choices.map((label, i) => html`
          <button type="button" class="btn primary" onClick=${() => signOn(i)}>Use single sign-on${offered.choices.length > 1 ? ': ' + label : ''}</button>`)}
        ${failure && html`<p role="alert">${failure}</p>`}
        ${offered.password && html`
          <${Field} label="Username" value=${name} set=${setName} required autofocus autocomplete="username" name="username" autocapitalize="none"
            fault=${colonFault(name)} />
          <${Field} label="Password" type="password" value=${password} set=${setPassword} required autocomplete="current-password" name="password" />`}
        ${error && html`<${ErrorNote} error=${error} />`}
        ${offered.password && html`<button class="btn primary" disabled=${busy}>${busy ? 'Logging in …' : 'Log in'}</button>`}
      </form>
    </main>`;
}
