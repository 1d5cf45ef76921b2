/** The dialogs that replay and erase the matches of a search. */
import { html, useState } from '../core/dom.js';
import { at, get, post } from '../core/api.js';
import { plural } from '../core/format.js';
import { group } from '../core/group.js';
import { refresh } from '../core/poll.js';
import { amountIn, isCheckable, isInBin, isOnlyForBin, mergePlaces, total } from '../domain/find.js';
import { Note } from '../ui/parts.js';
import { Form } from '../ui/forms.js';
import { Dialog, ask } from '../ui/dialog.js';
import { PagedList } from '../ui/bin-objects.js';

/**
 * @typedef {import('../domain/find.js').Match} Match
 * @typedef {import('../domain/find.js').Place} Place
 * @typedef {Place & {filter: Record<string, *>}} Part the chosen messages of one removal, and the filter that selects them
 * @typedef {object} Choice
 * @property {import('../ui/find.js').Search} search
 * @property {Record<string, string>} filter
 * @property {string[]} vhosts
 * @property {Match[]} checked empty for all matches
 * @property {boolean} several whether places are named with their virtual hosts
 * @property {() => void} changed
 */

/** @param {Match[]} messages @returns {Part[]} */
const partsByPosition = (messages) => [...group(messages, (m) => m.removal, (m) => m).values()].map((list) => {
  const [{ vhost, place, queue, removal }] = list;
  const filter = { position: list.map((m) => m.position), fate: [...new Set(list.map((m) => m.fate))] };
  return { vhost, place, queue, removal, messages: list.length, filter };
});

/**
 * Selects all matches in the bin for a replay. A history grows all the time, so the filters leave out what has left
 * after the search.
 * @param {Choice} choice @returns {Promise<Part[]>}
 */
async function allParts({ search, filter }) {
  const places = search.places.filter(isInBin);
  const listed = search.messages.filter(isCheckable);
  if (listed.length === total(places)) return partsByPosition(listed);
  /** @type {import('../domain/bin.js').Removal[]} */
  const removals = await get('/bin');
  const until = String(Math.min(Number(filter.until) || Infinity, search.answeredAt));
  return places.map((place) => {
    // The node replays acknowledged messages only if the filter names that fate.
    const fate = filter.fate ? [filter.fate] : Object.keys(removals.find((r) => r.id === place.removal)?.fates ?? {});
    return { ...place, filter: { ...filter, until, fate: fate.length > 0 ? fate : undefined } };
  });
}

/**
 * Sends a request, and returns its result also if it has failed. The field reason then says why.
 * @param {string} path @param {Record<string, *>} filter @returns {Promise<Record<string, any>>}
 */
const postFilter = (path, filter) => post(path, { filter }).catch((error) => (error.status === 409
  ? JSON.parse(error.body) : { reason: [`${error.message}.`, error.advice, error.reason].filter(Boolean).join(' ') }));

/** @param {HTMLElement|null} element */
const focus = (element) => element?.focus();

/**
 * Asks a question, runs the action, and shows what the action returns.
 * @param {{title: string, button: string, danger?: boolean, question: *, run: () => Promise<*>, changed: () => void, done: Function}} props
 */
function ActionDialog({ title, button, danger, question, run, changed, done }) {
  const [outcome, setOutcome] = useState(null);
  const [running, setRunning] = useState(false);
  const send = async () => {
    setRunning(true);
    setOutcome(await run());
    changed();
  };
  const cancel = html`
    <button type="button" class="btn" onClick=${() => done(false)}>${running ? 'Close' : 'Cancel'}</button>
    <span class="muted" role="status">${running && 'Working …'}</span>`;
  return html`
    <${Dialog} title=${outcome ? 'The result' : title} done=${done}>
      ${outcome ? html`
        <div class="stack">
          ${outcome}
          <footer><button type="button" class="btn" ref=${focus} onClick=${() => done(true)}>Close</button></footer>
        </div>` : html`${question}<${Form} send=${send} button=${button} danger=${danger} extra=${cancel} cols=${false} />`}
    <//>`;
}

/** @param {{title: string, results: Record<string, any>[]}} props */
const Failures = ({ title, results }) => [...new Set(results.map((r) => r.reason).filter(Boolean))]
  .map((reason) => html`<${Note} key=${reason} tone="bad" title=${title}>${reason}<//>`);

/** @param {Record<string, any>[]} results @param {string} field */
const sumOf = (results, field) => results.reduce((sum, r) => sum + (r[field] ?? 0), 0);

/** @param {Part[]} parts */
async function replayParts(parts) {
  const results = [];
  for (const part of parts) results.push(await postFilter(at('bin', part.removal, 'undo'), part.filter));
  const expired = sumOf(results, 'expired');
  return html`
    <p class="strong" role="status">${`${plural(sumOf(results, 'returned'), 'message')} replayed.`}</p>
    <${Failures} title="Not all was replayed" results=${results} />
    ${expired > 0 && html`<${Note} tone="warn" title=${`The TTL of ${plural(expired, 'message')} had run out`}>The queue has dead-lettered them at once.<//>`}
    ${results.some((r) => r.continued) && html`
      <${Note} tone="warn" title="This has continued an interrupted replay">The messages that have left since that replay began are still in the bin.<//>`}`;
}

/** Asks, and returns the chosen messages to their queues. @param {Choice} choice */
export async function replay(choice) {
  const parts = choice.checked.length > 0 ? partsByPosition(choice.checked) : await allParts(choice);
  const amount = plural(total(parts), 'message');
  const hasAcked = parts.some((part) => part.filter.fate?.includes('acked'));
  const question = html`
    <p>The messages leave the bin, and return to their queues behind the messages that wait there. Unroutable ones are routed again.</p>
    <${PagedList} title="What will be replayed" items=${parts} textOf=${(part) => amountIn(part, choice.several)} />
    <${Note} tone="warn" title="A replay repeats side effects">
      ${hasAcked && 'This includes acknowledged messages. '}Whatever a consumer has already done for a message, such as a payment or an email, happens again.
    <//>`;
  await ask(ActionDialog, { title: `Replay ${amount}?`, button: `Replay ${amount}`, question, run: () => replayParts(parts), changed: choice.changed });
}

/** @param {Choice} choice */
async function eraseChoice({ search, filter, vhosts, checked, several }) {
  const requests = checked.length > 0
    ? partsByPosition(checked).map((part) => ({ vhost: part.vhost, filter: { ...part.filter, removal: part.removal } }))
    : vhosts.map((vhost) => ({ vhost, filter }));
  const results = [];
  for (const request of requests) results.push({ ...await postFilter(at('bin', 'forget', request.vhost), request.filter), vhost: request.vhost });
  refresh(); // the nodes have also dropped the finished transfers, whose filters may name the same person
  // Positions select only messages of the bin, so for those the search says what is elsewhere.
  const remaining = checked.length > 0 ? search.places.filter((place) => !isInBin(place))
    : results.flatMap((r) => (r.remaining ?? []).map((place) => ({ ...place, vhost: r.vhost })));
  return html`
    <p class="strong" role="status">${`${plural(sumOf(results, 'erased'), 'message')} erased from the bin.`}</p>
    <${Failures} title="Not all was erased" results=${results} />
    <${PagedList} title="Not searched" items=${results.flatMap((r) => r.not_searched ?? [])} />
    <${PagedList} title="These matches remain" items=${mergePlaces(remaining)} textOf=${(place) => amountIn(place, several)} />
    ${remaining.length > 0 && html`
      <${Note} tone="warn">
        Delete the matches in a queue on its Messages page. That puts them into the bin, so erase again afterwards.
        A stream keeps its messages until its retention drops them, and a delayed exchange until they are due.
      <//>`}
    ${isOnlyForBin(filter) && html`<${Note} tone="warn">Only the bin was searched, so queues and streams may still have such messages.<//>`}
    ${results.some((r) => r.limited) && html`
      <${Note} tone="warn" title="There may be more">Only an administrator sees all messages. Ask one to repeat this.<//>`}`;
}

/** Asks, and erases the chosen messages from the bin. @param {Choice} choice */
export function erase(choice) {
  const isAll = choice.checked.length === 0;
  const places = isAll ? choice.search.places.filter(isInBin) : partsByPosition(choice.checked);
  const question = html`
    <p>Nobody can undo this. ${isAll && 'Matches that have reached the bin since the search are erased too. '}Messages in queues and streams stay.</p>
    <${PagedList} title="What will be erased" items=${places} textOf=${(place) => amountIn(place, choice.several)} />`;
  return ask(ActionDialog, {
    title: `Erase ${plural(total(places), 'message')} from the bin?`, button: 'Erase for good', danger: true, question,
    run: () => eraseChoice(choice), changed: choice.changed,
  });
}
