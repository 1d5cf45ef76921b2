/**
 * Reads the bin, and tells what it keeps of an action. The response to a purge or deletion is RabbitMQ's, which has no
 * place for the ID of a removal. So the console lists the bin before and after the action, and reports what is new.
 */
import { html } from '../core/dom.js';
import { get, query } from '../core/api.js';
import { usePoll } from '../core/poll.js';
import { href } from '../core/router.js';
import { plural, span, time } from '../core/format.js';
import { withoutAcked } from '../domain/bin.js';
import { Note } from './parts.js';
import { offer, say } from './dialog.js';
import { undoRemoval } from './bin-actions.js';

/**
 * @typedef {import('../domain/bin.js').Removal} Removal
 * @typedef {{vhost?: string, queue?: string, id?: string, within?: string, outlook?: string}} Scope a part of the bin; an absent field means all
 * @typedef {{removals: Removal[], keptFor: number, missing: string, outlook: string}} Listing
 * keptFor is in ms, and 0 if the bin is off; missing names the nodes that did not answer; outlook is as in the API
 */

// Another node applies a change a moment after the answer, so a removal that is expected is looked for again.
const lookPause = 250; // ms
const lookTime = 1500; // ms
// A watch lists only what has got messages since its start, and up to so many seconds before. Its first list reaches back twice as far.
const margin = 1;

/** @param {Scope} scope @param {AbortSignal} [signal] @returns {Promise<Listing>} */
async function readBin(scope, signal) {
  let headers = new Headers();
  const removals = await get(`/bin${query(scope)}`, { signal, onResponse: (response) => { headers = response.headers; } });
  return {
    removals, keptFor: Number(headers.get('Amqpd-Bin-Time')) * 1000,
    missing: headers.get('Amqpd-Missing-Nodes') ?? '', outlook: headers.get('Amqpd-Bin-Outlook') ?? '',
  };
}

/** Like usePoll, for a Listing. @param {Scope} scope @param {boolean} [once] */
export const useBin = (scope, once) => usePoll(`/bin${query(scope)}`, { once, load: (signal) => readBin(scope, signal) });

const forMessages = 'The bin keeps the persistent messages that are removed, if it has room.';
const forDefinitions = 'The bin keeps durable definitions, if it has room. The Bin page brings them back.';

/** Why the bin would not keep a queue's messages, by its outlook. @type {Record<string, string>} */
const obstacles = { nothing: 'A policy with bin-keeps=nothing applies.', 'no-room': 'The bin has no room for all messages of this queue.' };

/**
 * Says in a question whether the bin is likely to keep what the action removes. It shows nothing if the node has no bin.
 * @param {{scope: Scope, condition?: string}} props
 */
export function BinOutlook({ scope, condition = forMessages }) {
  const { data: bin, error } = useBin({ ...scope, outlook: 'true' }, true);
  // The note is there from the start, so that the buttons below it do not move when the answer comes.
  if (!bin) return !error && html`<${Note} title="Looking at the bin …">${condition}<//>`;
  const obstacle = bin.keptFor === 0 ? 'The bin is off.' : obstacles[bin.outlook];
  return obstacle
    ? html`<${Note} tone="warn" title="This cannot be undone">${obstacle}<//>`
    : html`<${Note} title=${`This can be undone for ${span(bin.keptFor)}`}>${condition}<//>`;
}

/** Counts the messages that a removal has got other than by acknowledgements. @param {Removal} r */
const droppedOf = (r) => withoutAcked(r).messages + r.not_kept;

/**
 * Lists the bin before an action, and returns the function that reports what the bin has kept since. The action must work
 * without the bin, so this never fails.
 * @param {Scope} scope
 * @returns {Promise<(timeout: number) => Promise<void>>} timeout is the ms for which to wait for a removal, after which
 * the report says that nothing was kept; it is 0 if the action may have removed nothing
 */
export async function watchBin(scope) {
  const began = performance.now();
  const before = await readBin({ ...scope, within: String(2 * margin) }).catch(() => null);
  if (!before) return async () => {};
  const known = new Map(before.removals.map((r) => [r.id, droppedOf(r)]));
  /** @returns {Promise<Listing & {grown: Removal[]}>} */
  const added = async () => {
    const now = await readBin({ ...scope, within: ((performance.now() - began) / 1000 + margin).toFixed(3) });
    // Histories also grow without any action, so they count only if the action has left nothing else.
    const grown = now.removals.filter((r) => r.reason === 'history' && droppedOf(r) > (known.get(r.id) ?? 0));
    // The report is about messages, so a policy that the action has overwritten must not pass for them.
    return { ...now, grown, removals: now.removals.filter((r) => !known.has(r.id) && r.reason !== 'history' && r.reason !== 'changed') };
  };
  return async (timeout) => {
    const deadline = Date.now() + (before.keptFor > 0 ? timeout : 0);
    try {
      let bin = await added();
      while (bin.removals.length === 0 && (bin.grown.length === 0 || scope.queue) && Date.now() < deadline) {
        await new Promise((resolve) => { setTimeout(resolve, lookPause); });
        bin = await added();
      }
      if (bin.removals.length > 0) sayKept(bin.removals);
      else if (timeout > 0 && bin.grown.length > 0) sayKept(bin.grown);
      else if (timeout > 0) sayNotKept(bin);
    } catch {
      say('The bin could not be read', 'The Bin page shows what it has kept.');
    }
  };
}

/** @param {Removal[]} removals */
function sayKept(removals) {
  const [first] = removals;
  const isOne = removals.length === 1;
  const undo = async () => { // the removal may have grown since
    const now = await readBin({ id: first.id }).catch(() => null);
    undoRemoval(now?.removals.find((r) => r.id === first.id) ?? first);
  };
  offer(`The bin keeps ${isOne ? 'this' : plural(removals.length, 'removal')} until ${time(first.until)}`, html`
    ${isOne && html`<button type="button" class="btn small" onClick=${undo}>Undo</button>`}
    <a class="btn small" href=${href(['bin'])}>${isOne ? 'Open the bin to erase it' : 'Open the bin to undo or erase them'}</a>`);
}

/** @param {Listing} bin */
function sayNotKept(bin) {
  if (bin.missing) say(`The bin of ${bin.missing} could not be read`, 'The Bin page will show what it has kept.');
  else if (bin.keptFor === 0) say('Nothing was kept for an undo', 'The bin is off.');
  else say('The bin has kept nothing of this that you may read', '“amqpd help run/undo” says what it keeps.');
}

/** The timeout for an action that is known to remove messages before it is answered. */
export const expected = lookTime;

/**
 * Returns a question that also says beforehand whether its action can be undone, and afterwards how.
 * @template {{run: (...args: *[]) => Promise<*>, more?: (close: Function) => *}} Q
 * @param {Scope} scope @param {number} timeout as for watchBin @param {Q} question
 * @returns {Q}
 */
export const withBin = (scope, timeout, question) => ({
  ...question,
  lostTitle: 'What will be removed',
  more: (close) => html`<${BinOutlook} scope=${scope} />${question.more?.(close)}`,
  run: async (...args) => {
    const report = await watchBin(scope);
    await question.run(...args);
    report(timeout);
  },
});

/**
 * Returns a question that also says whether the deletion of a definition can be undone.
 * @template {Parameters<typeof import('./dialog.js').confirm>[0]} Q
 * @param {Q} question
 * @returns {Q}
 */
export const withDefinitionKept = (question) => ({
  lostTitle: 'What will be removed',
  ...question,
  more: (close) => html`<${BinOutlook} scope=${{}} condition=${forDefinitions} />${question.more?.(close)}`,
});
