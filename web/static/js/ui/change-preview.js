/**
 * Shows the broker's preview of a change, and asks before a change that costs replicas or messages. The console has no
 * rules of its own about policies: every fact and every sentence about a queue comes from the preview.
 */
import { html, cx, useState, useEffect } from '../core/dom.js';
import { post, query } from '../core/api.js';
import { queueHref, exchangeHref } from '../core/router.js';
import { count, plural } from '../core/format.js';
import { allowance, countedAgain } from '../domain/loss.js';
import { expected, withBin, withDefinitionKept } from './bin.js';
import { Badge, Note, ErrorNote } from './parts.js';
import { confirm, say } from './dialog.js';

/**
 * @typedef {object} Change a change that can be previewed
 * @property {string} path below /api/preview @property {*} [body] as for the change itself
 */

const pageSize = 5;

/** Asks the broker what a change would do. @param {Change} change @param {Record<string, any>} [params] @param {AbortSignal} [signal] */
export const previewOf = (change, params, signal) => post(`/preview${change.path}${query({ page_size: pageSize, ...params })}`, change.body, { signal });

/**
 * Asks whether to make a change, and makes it. The dialog shows the preview's warnings, and offers its fixes.
 * It asks again if the change would drop many more messages at the click.
 * @param {Change} change @param {Record<string, any>} preview
 * @param {Parameters<typeof confirm>[0] & {removes?: import('./bin.js').Scope, isKept?: boolean}} question
 * removes is for a deletion that takes messages, and isKept for one of a durable definition
 * @returns {Promise<{done: boolean, fix?: Record<string, any>}>} fix is the one that was chosen instead of the change
 */
export async function confirmChange(change, preview, question) {
  let fix;
  const more = (close) => html`
    ${preview.links?.map((text) => html`<${Note} key=${text} tone="warn" title="A new or changed link">${text}<//>`)}
    <${Notes} notes=${preview.notes} />
    <${Fixes} fixes=${preview.fixes} choose=${(chosen) => { fix = chosen; close(false); }} />
    <${Objects} change=${change} first=${preview} />`;
  let grown;
  const { said, next, isKept, removes = preview.queues.drops_messages > 0 ? {} : undefined, ...rest } = question;
  const plain = { ...rest, lost: [...preview.warnings, ...question.lost || []], more };
  let asked = plain;
  if (removes) asked = withBin(removes, expected, plain);
  else if (isKept && preview.warnings.length === 0) asked = withDefinitionKept(plain); // an undo does not repair what a warning is about
  const run = async () => {
    const fresh = await previewOf(change);
    if (dropped(fresh) > allowance(dropped(preview))) grown = fresh;
    else await asked.run();
  };
  const done = await confirm({ ...asked, run });
  if (done && grown) return confirmChange(change, grown, { ...question, notice: countedAgain });
  if (done && said) say(said);
  if (done) next?.();
  return { done, fix };
}

// dropped counts the messages that a change removes from the queues on a preview's first page, where the losers are.
const dropped = (preview) => preview.items.reduce((sum, o) => sum + (o.messages_dropped ?? 0), 0);

function noteTitle(n) {
  const one = n.count === 1;
  switch (n.reason) {
    case 'unsupported_keys': {
      const noun = n.queue_type === 'stream' ? 'stream' : `${n.queue_type} queue`;
      return `${count(n.count)} ${one ? `${noun} ignores` : `${noun}s ignore`} it`;
    }
    case 'exists': return 'Left unchanged, although the file differs';
    case 'skipped': return `${count(n.count)} ${one ? 'binding is' : 'bindings are'} skipped`;
    case 'unusable_hash': return `${count(n.count)} ${one ? 'user' : 'users'} cannot log in`;
    case 'in_use': return 'This exchange is in use';
    case 'used_by_link': return 'A link depends on it';
    case 'renames': return 'The cluster gets another name';
    case 'same_settings': return `“${n.winner}” already has these settings`;
    case 'idle_key': return `${n.keys[0]} has no effect on ${plural(n.count, 'queue')}`;
    case 'tie': return `Loses a tie with “${n.winner}”`;
    case 'lower_priority': return `Shadowed by “${n.winner}”`;
    default: return 'The policy has no effect';
  }
}

/** Says why a policy will not apply, or what an import leaves unchanged. @param {{notes: Record<string, any>[]}} props */
export const Notes = ({ notes }) => notes.map((n) => html`
  <${Note} key=${n.text} tone=${n.reason === 'same_settings' ? 'ok' : 'warn'} title=${noteTitle(n)}>${n.text}<//>`);

/**
 * The broker's ways out, each with its button. The best comes first.
 * @param {{fixes: Record<string, any>[], choose: (fix: Record<string, any>) => void, disabled?: boolean}} props
 */
export const Fixes = ({ fixes, choose, disabled }) => fixes.map((fix) => html`
  <div class="fix" key=${fix.action}>
    <p>${fix.text}</p>
    <button type="button" class=${cx('btn', fix.kind === fixes[0].kind && 'primary')} disabled=${disabled}
      onClick=${() => choose(fix)}>${fix.action}</button>
  </div>`);

/**
 * The queues and exchanges that a change affects, a page at a time. Those that lose something come first.
 * The pager has no field for a number, as that of tables has, because Enter in it would confirm the dialog.
 * @param {{change: Change, first?: Record<string, any>}} props first is the first page, if the caller has it
 */
export function Objects({ change, first }) {
  const [page, setPage] = useState(1);
  const [shown, setShown] = useState({ data: first, error: null });
  useEffect(() => {
    if (first && page === 1) { setShown({ data: first, error: null }); return undefined; }
    const abort = new AbortController();
    previewOf(change, { page }, abort.signal).then(
      (data) => setShown({ data, error: null }),
      (error) => { if (error.name !== 'AbortError') setShown((old) => ({ ...old, error })); },
    );
    return () => abort.abort();
  }, [page]);
  const { data, error } = shown;
  return html`
    ${error && html`<${ErrorNote} error=${error} />`}
    ${data?.items.length > 0 && html`
      <ul class="diffs" aria-label="Affected objects">${data.items.map((o) => html`<${Entry} key=${JSON.stringify([o.kind, o.vhost, o.name])} entry=${o} />`)}</ul>`}
    ${(data?.page_count > 1 || page > 1) && html`
      <nav class="pager" aria-label="Pages of affected objects">
        <button type="button" class="btn quiet small" disabled=${page <= 1} onClick=${() => setPage(page - 1)} aria-label="Previous objects">‹</button>
        Page ${count(data.page)} of ${count(data.page_count)}
        <button type="button" class="btn quiet small" disabled=${page >= data.page_count} onClick=${() => setPage(page + 1)} aria-label="Next objects">›</button>
      </nav>`}`;
}

// differences lists what differs between two states as [key, before, after]; undefined means not set.
function differences(before, after) {
  const flat = (s) => ({ replicas: s.replicas, 'operator policy': s.operator_policy, ...s.settings });
  const [was, will] = [flat(before), flat(after)];
  return Object.keys({ ...was, ...will }).filter((k) => JSON.stringify(was[k]) !== JSON.stringify(will[k])).map((k) => [k, was[k], will[k]]);
}

function Entry({ entry: o }) {
  const to = o.kind === 'queue' ? queueHref(o.vhost, o.name) : exchangeHref(o.vhost, o.name);
  const before = o.before || { settings: {} };
  const changed = differences(before, o.after);
  const onlyLoses = o.effects.every((e) => e === 'drops_messages' || e === 'may_drop_messages'); // by the deletion of something else
  const setsTTL = o.before && changed.some(([key, , will]) => key === 'message-ttl' && will !== undefined);
  return html`
    <li><p>${o.before ? html`<a class="strong break" href=${to}>${o.name}</a>` : html`<b class="break">${o.name}</b> <${Badge} tone="ok">new<//>`}${' '}
        ${o.kind === 'exchange' && html`<${Badge}>exchange<//>`}${' '}
        ${onlyLoses ? html`<span class="muted">${lossOf(o)}</span>` : html`<${Policies} was=${before.policy} will=${o.after.policy} />`}</p>
      <ul>${changed.map((d) => html`<${Setting} key=${d[0]} difference=${d} />`)}
        ${changed.length === 0 && before.policy !== o.after.policy && html`<li class="muted">None of its settings changes.</li>`}
        ${setsTTL && html`<li class="muted">The TTL applies to messages that arrive afterwards.</li>`}</ul></li>`;
}

/** @param {{messages_dropped?: number}} entry */
const lossOf = ({ messages_dropped: n }) => (n ? `loses ${plural(n, 'message')}` : 'can lose messages');

/** @param {{was?: string, will?: string}} props the object's policy before and after the change */
const Policies = ({ was, will }) => (was === will
  ? html`<${By} words="keeps" none="has no policy" policy=${was} />`
  : html`<${By} words="now by" none="no policy now," policy=${was} /> <${By} words="then by" none="then no policy" policy=${will} />`);

const By = ({ words, none, policy }) => (policy
  ? html`<span class="muted">${words}</span> <${Badge} tone="accent">${policy}<//>`
  : html`<span class="muted">${none}</span>`);

const value = (v) => (v === undefined ? 'not set' : typeof v === 'object' ? JSON.stringify(v) : String(v));

function Setting({ difference: [key, was, will] }) {
  const fewer = will === undefined || (key === 'replicas' && will < was);
  const [mark, tone] = fewer ? ['−', 'minus'] : was === undefined || key === 'replicas' ? ['+', 'plus'] : ['~', ''];
  return html`<li class=${tone}>${mark} <code>${key}</code> ${was === undefined ? value(will) : `${value(was)} → ${value(will)}`}</li>`;
}
