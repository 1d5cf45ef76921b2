/** Asks before an action that discards messages, with a count that is fresh, and that the broker checks. */
import { get } from '../core/api.js';
import { allowance, countedAgain } from '../domain/loss.js';
import { attempt, confirm, say } from './dialog.js';

/**
 * @typedef {Omit<Parameters<typeof confirm>[0], 'run'> & {messages?: number, run: (params: Record<string, any>) => Promise<*>}} Question
 * messages is the number that the question names, or undefined if it says that the number is unknown; run must add
 * params to its request
 */

let asking = false; // a double click must not open two dialogs

/**
 * Reads an object and asks. If the broker finds many more messages at the click, it does both again.
 * @param {string} path the object with the counts
 * @param {(object: *) => Question|undefined} questionOf returns undefined if it has dealt with the object itself
 */
export async function confirmLoss(path, questionOf) {
  if (asking) return;
  asking = true;
  await attempt(async () => {
    for (let again = false; await askOnce(questionOf(await get(path)), again);) again = true;
  });
  asking = false;
}

/** Returns whether the count was out of date. @param {Question|undefined} question @param {boolean} again */
async function askOnce(question, again) {
  if (!question) return false;
  const { messages, run, said, next, ...rest } = question;
  let outdated = false;
  const done = await confirm({
    ...rest,
    notice: again ? countedAgain : undefined,
    run: () => run({ 'max-messages': messages === undefined ? undefined : allowance(messages) }).catch((error) => {
      outdated = error.status === 412 && /max-messages/.test(error.reason);
      if (!outdated) throw error;
    }),
  });
  if (done && !outdated) {
    if (said) say(said);
    next?.();
  }
  return done && outdated;
}
