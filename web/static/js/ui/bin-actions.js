/** The dialogs that show, undo and forget a removal. */
import { html, useEffect, useState } from '../core/dom.js';
import { at, get, post, query, request } from '../core/api.js';
import { refresh } from '../core/poll.js';
import { plural } from '../core/format.js';
import { contentsOf, isAccess, labelOf, needsTarget, targetOf, warningsOf, withoutAcked } from '../domain/bin.js';
import { ErrorNote, Loaded, Note } from './parts.js';
import { Field, Form, Tick, useForm } from './forms.js';
import { useVhosts } from './choices.js';
import { Dialog, ask, confirm, say } from './dialog.js';
import { Definitions, PagedList } from './bin-objects.js';

/**
 * @typedef {import('../domain/bin.js').Removal} Removal
 * @typedef {{warnings: string[], declared: number, skipped: string[], needs_access: number, paused: string[]}} Preview
 * @typedef {object} Undone the response to an undo
 * @property {number} returned
 * @property {number} expired
 * @property {number} declared
 * @property {number} retained
 * @property {string[]} skipped
 * @property {string[]} paused
 * @property {import('../domain/bin.js').ChangedObject[]} added
 * @property {{user: string, configure: string, write: string, read: string}[]} permissions of a virtual host that release 0.10.0 has deleted
 * @property {string} [reason] why not all is back
 */

const accessLabel = 'Also bring back users and permissions';

/** The node's sentences name the flag of the command, for which the dialog has a box. @param {string} sentence */
const forConsole = (sentence) => sentence.replace(/only with --access(?=$|;)/, `only with “${accessLabel}”`);

/**
 * Like usePoll, but it asks only once for each key. A poll would ask again after the undo, when the removal is gone.
 * @param {string|null} key null sends no request @param {(signal: AbortSignal) => Promise<*>} load
 */
function useAnswer(key, load) {
  const [answer, setAnswer] = useState({ data: undefined, error: null, key: null });
  const [attempts, setAttempts] = useState(0);
  useEffect(() => {
    if (key === null) return undefined;
    const abort = new AbortController();
    load(abort.signal).then(
      (data) => setAnswer({ data, error: null, key }),
      (error) => { if (error.name !== 'AbortError') setAnswer({ data: undefined, error, key }); },
    );
    return () => abort.abort();
  }, [key, attempts]);
  return { ...answer, loading: answer.key !== key, again: () => setAttempts(attempts + 1) };
}

/** Loads the settings of a removal's definitions, which the list of the whole bin lacks. @param {{id: string}} props */
function LoadedDefinitions({ id }) {
  const answer = useAnswer(id, (signal) => get(`/bin${query({ id })}`, { signal }));
  return html`<${Loaded} poll=${answer}>${([removal]) => (removal
    ? html`<${Definitions} removal=${removal} />` : html`<${Note} tone="warn" title="This is no longer in the bin" />`)}<//>`;
}

/** @param {Removal} r @param {Undone} undone */
function summaryOf(r, { returned, declared, retained }) {
  const parts = [
    (returned > 0 || r.reason !== 'changed') && plural(returned, 'message'),
    retained > 0 && plural(retained, 'retained message'),
    (declared > 0 || r.reason === 'changed') && plural(declared, 'definition'),
  ];
  return `${new Intl.ListFormat('en-GB').format(parts.filter(Boolean))} brought back`;
}

/** @param {HTMLElement|null} element */
const focus = (element) => element?.focus();

/** @param {Undone} u */
const hasMoreToSay = (u) => u.reason || u.expired > 0 || [u.paused, u.added, u.permissions].some((list) => list.length > 0);

/** @param {{removal: Removal, undone: Undone, done: Function}} props */
const Outcome = ({ removal: r, undone, done }) => html`
  <div class="stack">
    <p class="strong" role="status">${summaryOf(r, undone)}.</p>
    ${undone.reason && html`<${Note} tone="bad" title="Not all is back">${`The node reported: ${forConsole(undone.reason)}.`}<//>`}
    ${undone.expired > 0 && html`
      <${Note} tone="warn" title=${`The TTL of ${plural(undone.expired, 'message')} had run out`}>The queue has dead-lettered them at once.<//>`}
    <${PagedList} title="Skipped, and still in the bin" items=${undone.skipped} textOf=${forConsole} />
    <${PagedList} title="These links are paused until you resume them" items=${undone.paused} />
    <${PagedList} title="Added by the change, and left in place" items=${undone.added} textOf=${(o) => labelOf(o, r.vhost)} />
    ${undone.permissions.length > 0 && html`
      <${Note} tone="warn" title="The permissions are not back">Release 0.10.0 has not kept the topic permissions that may have restricted them.<//>`}
    <${PagedList} title="Former permissions" items=${undone.permissions}
      textOf=${(p) => `“${p.user}”: configure “${p.configure}”, write “${p.write}”, read “${p.read}”`} />
    <footer><button type="button" class="btn" ref=${focus} onClick=${() => done(true)}>Close</button></footer>
  </div>`;

/** Says what the undo would do to the definitions. @param {{removal: Removal, preview: Preview}} props */
const Foresight = ({ removal: r, preview }) => html`
  <${PagedList} title="Warnings" items=${preview.warnings} show=${(text) => html`<${Note} tone="warn">${text}<//>`} />
  ${preview.declared > 0 && r.objects.some((o) => !o.deleted) && html`
    <${Note}>The old settings replace the present ones, which the bin then keeps in turn.<//>`}
  <${PagedList} title="The undo will skip" items=${preview.skipped} textOf=${forConsole} />
  <${PagedList} title="These links return paused" items=${preview.paused} />`;

/**
 * Closing the dialog does not stop an undo that has begun. Its outcome then comes as a toast.
 * @param {{removal: Removal, elsewhere: boolean, done: Function}} props
 */
function UndoDialog({ removal: r, elsewhere, done }) {
  const [target, on] = useForm({ to: '', vhost: r.vhost || '/' });
  const [access, setAccess] = useState(false);
  const [outcome, setOutcome] = useState(null);
  const [running, setRunning] = useState(false);
  const vhosts = useVhosts();
  const hasDefinitions = !elsewhere && (r.reason === 'changed' || r.reason === 'deleted');
  const preview = useAnswer(hasDefinitions ? String(access) : null, (signal) => post(at('bin', r.id, 'preview'), { access }, { signal }));
  const isUnforeseen = hasDefinitions && (preview.loading || !preview.data); // nobody may agree before the warnings are there
  const isPointless = r.reason === 'changed' && !access && r.objects.every(isAccess);
  const send = async () => {
    setRunning(true);
    /** @type {Undone} */
    const undone = await post(at('bin', r.id, 'undo'), elsewhere ? target : { access }).catch((error) => {
      if (error.status !== 409) throw error;
      return JSON.parse(error.body);
    }).finally(() => setRunning(false));
    refresh();
    say(summaryOf(r, undone), undone.reason && 'Not all is back.');
    if (hasMoreToSay(undone)) setOutcome(undone);
    else done(true);
  };
  const question = elsewhere ? `Undo to another ${targetOf(r)}` : 'Undo the removal?';
  const cancel = html`
    <button type="button" class="btn" onClick=${() => done(false)}>${running ? 'Close' : 'Cancel'}</button>
    <span class="muted" role="status">${running ? 'Undoing …' : preview.loading && 'Checking …'}</span>`;
  return html`
    <${Dialog} title=${outcome ? 'The result of the undo' : question} wide=${r.objects.length > 0} done=${done}>
      ${outcome ? html`<${Outcome} removal=${r} undone=${outcome} done=${done} />` : html`
        <p class="break">
          ${`This brings back ${contentsOf(r)}${r.vhost && r.kind !== 'vhost' ? `, of the virtual host “${r.vhost}”` : ''}. `}
          ${r.messages > 0 && r.kind !== 'stream'
            && 'Consumers will get the messages, even those that an application or a restore has added again since, unless the queue deduplicates.'}
          ${r.reason === 'changed' && r.objects.some((o) => o.type === 'queue' && o.deleted) && 'Deleted queues return with the messages that the bin has of them.'}
        </p>
        ${warningsOf(r, elsewhere).map((text) => html`<${Note} key=${text} tone="warn">${text}<//>`)}
        ${r.objects.length > 0 && html`<${LoadedDefinitions} id=${r.id} />`}
        ${r.objects.some(isAccess) && html`<${Tick} label=${accessLabel} value=${access} set=${setAccess} disabled=${running} />`}
        ${access && html`<${Note} tone="warn">Users get the access back that they had. A deleted user can log in with the old password again.<//>`}
        ${preview.error && html`<${ErrorNote} error=${preview.error} retry=${preview.again} />`}
        ${preview.data && html`<${Foresight} removal=${r} preview=${preview.data} />`}
        <${Form} send=${send} button="Bring back" disabled=${isUnforeseen || isPointless} extra=${cancel} cols=${false}>
          ${elsewhere && html`
            <${Field} label=${r.kind === 'stream' ? 'Stream for the messages' : 'Queue for the messages'} value=${target.to} set=${on('to')}
              required hint="It is declared if it is missing." />
            <${Field} label="In virtual host" value=${target.vhost} set=${on('vhost')} required list=${vhosts} />`}
        <//>`}
    <//>`;
}

/** @param {{removal: Removal, done: Function}} props */
const DefinitionsDialog = ({ removal: r, done }) => html`
  <${Dialog} title="What the bin keeps" wide done=${done}>
    <${LoadedDefinitions} id=${r.id} />
    <${PagedList} title="Added by the change, which an undo leaves in place" items=${r.added} textOf=${(o) => labelOf(o, r.vhost)} />
    <footer><button type="button" class="btn" onClick=${() => done(false)}>Close</button></footer>
  <//>`;

/** @param {Removal} removal */
export const showDefinitions = (removal) => ask(DefinitionsDialog, { removal });

/** @param {{removal: Removal, done: Function}} props */
const StepsDialog = ({ removal: r, done }) => html`
  <${Dialog} title="Get the messages back" done=${done}>
    <div class="stack">
      <p class="break">${`A running node cannot take back ${contentsOf(r)}. These steps bring the messages back.`}</p>
      ${r.steps.map((step) => (step.startsWith('# ') ? html`<p class="break">${step.slice(2)}</p>` : html`<code class="break">${step}</code>`))}
      <footer><button type="button" class="btn" onClick=${() => done(false)}>Close</button></footer>
    </div>
  <//>`;

/** @param {Removal} removal @param {boolean} [elsewhere] asks for another queue */
export const undoRemoval = (removal, elsewhere = needsTarget(removal)) => ask(
  removal.kind === 'directory' ? StepsDialog : UndoDialog, { removal: withoutAcked(removal), elsewhere },
);

/** @param {Removal} r */
export const forgetRemoval = (r) => confirm({
  title: 'Forget the removal?', action: 'Erase for good', text: 'Nobody can undo this.',
  lost: r.reason === 'deleted' ? [contentsOf(r), 'its earlier removals and histories'] : [contentsOf(r)],
  run: () => request('DELETE', at('bin', r.id)), said: 'Removal erased', next: refresh,
});
