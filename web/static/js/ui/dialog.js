/** Dialogs, confirmations and toasts. They are rendered in one container at the end of the page. */
import { html, cx, render, useState, useLayoutEffect, useRef, useId } from '../core/dom.js';
import { withManualLinks } from './manual-links.js';
import { Icon } from './icons.js';
import { ErrorNote } from './parts.js';
import { useFocusAfter } from './forms.js';

let host = null;
let open = [];
let toasts = [];
let serial = 0;

function draw() {
  host ??= document.body.appendChild(document.createElement('div'));
  render(html`
    ${open.map((d) => html`<${d.component} key=${d.id} ...${d.props} done=${d.done} />`)}
    <div class="toasts" role="status" aria-live="polite">${toasts.map((t) => html`
      <div key=${t.id} class=${cx('toast', t.bad && 'bad')}>
        <div>
          <span>${t.text}</span>${t.more && html`<small>${withManualLinks(t.more)}</small>`}
          ${t.controls && html`<div class="row" onClick=${() => drop(t.id)}>${t.controls}</div>`}
        </div>
        <button type="button" class="btn quiet small icon" aria-label="Dismiss" onClick=${() => drop(t.id)}><${Icon} name="close" /></button>
      </div>`)}
    </div>`, host);
}

function drop(id) {
  toasts = toasts.filter((t) => t.id !== id);
  draw();
}

/** Shows a toast that confirms an action. @param {string} text @param {string} [more] */
export function say(text, more) {
  toast({ text, more }, 5000);
}

/** Shows a toast with buttons or links, which stays longer. @param {string} text @param {*} controls */
export function offer(text, controls) {
  toast({ text, controls }, 15000);
}

// sayError shows an error toast with advice.
function sayError(error) {
  const words = error.reason && error.reason !== error.message ? `The node reported: “${error.reason}”` : '';
  toast({ text: error.message, more: [error.advice, words].filter(Boolean).join(' '), bad: true }, 12000);
}

function toast(t, ms) {
  const id = ++serial;
  toasts = [...toasts.slice(-3), { ...t, id }];
  draw();
  setTimeout(() => drop(id), ms);
}

/**
 * Runs an action, shows the outcome in a toast, and returns whether it succeeded.
 * @param {() => Promise<*>} action @param {string} [done] the success message
 */
export async function attempt(action, done) {
  try {
    await action();
    if (done) say(done);
    return true;
  } catch (error) {
    sayError(error);
    return false;
  }
}

/**
 * Returns a click handler that ignores further clicks until its action has ended. An action that asks the broker before it
 * opens its dialog needs this, or a double click would open two dialogs. A disabled button would lose the focus.
 * @param {() => Promise<*>} action
 */
export function useOneAtATime(action) {
  const running = useRef(false);
  return async () => {
    if (running.current) return;
    running.current = true;
    try {
      await action();
    } finally {
      running.current = false;
    }
  };
}

/**
 * Shows a dialog and resolves with its result.
 * @param {Function} component gets its props and done(result)
 * @param {Record<string, any>} [props]
 */
export function ask(component, props = {}) {
  return new Promise((resolve) => {
    const id = ++serial;
    const before = document.activeElement;
    const done = (result) => {
      open = open.filter((d) => d.id !== id);
      draw();
      if (before instanceof HTMLElement && before.isConnected) before.focus();
      resolve(result);
    };
    open = [...open, { id, component, props, done }];
    draw();
  });
}

/** Closes all dialogs, for example after a logout. */
export function closeAll() {
  for (const d of open) d.done(undefined);
}

/**
 * A modal dialog. The browser traps the focus, and Escape closes it.
 * @param {{title: *, wide?: boolean, class?: string, done: Function, children: *}} props
 */
export function Dialog({ title, wide, class: className, done, children }) {
  const ref = useRef(null);
  const id = useId();
  useLayoutEffect(() => { // synchronously, so that a double click does not open two
    ref.current.showModal();
    const hash = (e) => e.isTrusted && done(undefined); // not for patchQuery, as when the list behind it loses its last page
    window.addEventListener('hashchange', hash);
    return () => window.removeEventListener('hashchange', hash);
  }, []);
  return html`
    <dialog ref=${ref} class=${className || (wide ? 'wide' : '')} aria-labelledby=${title ? id : undefined}
      onCancel=${(e) => { e.preventDefault(); done(undefined); }} onMouseDown=${(e) => { if (e.target === ref.current && className) done(undefined); }}>
      ${title ? html`
        <div class="inner">
          <header>
            <h2 id=${id}>${title}</h2>
            <button type="button" class="btn quiet small icon" aria-label="Close dialog" onClick=${() => done(undefined)}><${Icon} name="close" /></button>
          </header>
          ${children}
        </div>` : children}
    </dialog>`;
}

function Confirm({ title, notice, text, details, lost, lostTitle = 'What will be lost', more, action, word, run, done }) {
  const [typed, setTyped] = useState('');
  const [error, setError] = useState(null);
  const [busy, setBusy] = useState(false);
  const id = useId();
  const sender = useFocusAfter(busy);
  const submit = async (e) => {
    e.preventDefault();
    setBusy(true);
    try {
      await run?.();
      done(true);
    } catch (err) {
      setError(err);
      setBusy(false);
    }
  };
  return html`
    <${Dialog} title=${title} done=${done}>
      <form class="stack" onSubmit=${submit}>
        ${notice && html`<p class="strong" role="alert">${notice}</p>`}
        ${text && html`<p>${text}</p>`}
        ${details && html`<ul aria-label="What will change">${details.map((d) => html`<li>${d}</li>`)}</ul>`}
        ${lost?.length > 0 && html`
          <div class="note warn">
            <${Icon} name="warn" />
            <div class="grow"><p class="strong">${lostTitle}</p><ul class="bullets">${lost.map((l) => html`<li>${l}</li>`)}</ul></div>
          </div>`}
        ${more?.(done)}
        ${word && html`
          <div class="field">
            <label for=${id}>Type “${word}” to confirm</label>
            <input id=${id} value=${typed} autocomplete="off" onInput=${(e) => setTyped(e.target.value)} />
          </div>`}
        ${error && html`<${ErrorNote} error=${error} />`}
        <footer><button type="button" class="btn" onClick=${() => done(false)}>Cancel</button>
        <button ref=${sender} class="btn danger fill" disabled=${busy || (word && typed !== word)}>${action}</button></footer>
      </form>
    <//>`;
}

/**
 * Asks for confirmation of a destructive action, lists what will be lost, and runs the action.
 * @param {{title: string, notice?: string, text?: string, details?: string[], lost?: string[], lostTitle?: string,
 *   more?: (close: Function) => *, action: string, word?: string, run: () => Promise<*>, said?: string, next?: () => void}} props
 * notice says why it asks again; more returns further content; word must be typed to confirm; said is the success toast; next runs afterwards
 * @returns {Promise<boolean>} whether it was done
 */
export async function confirm({ said, next, ...question }) {
  const done = await ask(Confirm, question) === true;
  if (done && said) say(said);
  if (done) next?.();
  return done;
}
