/** The arithmetic of a chart's period: where it begins and ends, and how long its steps are. */

const mostSteps = 480; // the API allows 500

/** The seconds between the node's samples in the last ten minutes, and between the peaks that it keeps for eight days. */
export const sampleSteps = { fine: 5, minute: 60 };

/** The whole minutes that one point must stand for, in seconds. @param {number} length of the period, in seconds */
export const coarseStep = (length) => Math.ceil(length / mostSteps / sampleSteps.minute) * sampleSteps.minute;

/**
 * @typedef {object} Period
 * @property {number} age its length in seconds
 * @property {number} step the seconds between samples
 * @property {number} [until] its end in Unix milliseconds; without it the period ends now
 */

/**
 * The period of the address's from and to, widened to whole minutes, or to whole steps if it is long. Only the step
 * depends on the period's age, so a link shows the same period and the same peaks for as long as the node has them.
 * @param {Record<string,string>} query @param {number} reach in seconds @param {number} now in Unix seconds
 * @returns {Period|null}
 */
export function fixedPeriod(query, reach, now) {
  const { fine, minute } = sampleSteps;
  const from = Math.floor(Math.max(Number(query.from) / 1000, now - reach) / minute) * minute;
  const to = Math.min(query.to ? Number(query.to) / 1000 : now, from + reach);
  if (!query.from || !(Math.max(Number(query.from) / 1000, now - reach) < Math.min(to, now))) return null;
  const step = coarseStep(to - from);
  const age = Math.ceil((to - from) / step) * step;
  const isRecent = now - from < 570 && age <= 600; // with a margin for the time until the next request
  return { age, step: isRecent ? fine : step, until: (from + age) * 1000 };
}
