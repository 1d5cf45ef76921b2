/** The waits that the retry settings of a queue result in. internal/policy/retry.go has the broker's formula. */
import { duration } from '../core/format.js';

const day = 24 * 60 * 60 * 1000;
const shown = 6; // waits

const text = (ms) => (ms > 1000 && ms < 60_000 ? `${Number((ms / 1000).toFixed(1))} s` : duration(ms));

/**
 * Describes the first waits in a sentence, or returns '' without retries.
 * @param {Record<string,*>} values arguments and policy keys; an argument wins
 */
export function retryWaits(values) {
  const setting = (name) => values[`x-delayed-retry-${name}`] ?? values[`delayed-retry-${name}`];
  const [min, multiplier, max] = ['min', 'multiplier', 'max'].map((name) => Number(setting(name)));
  if (!(min > 0) || setting('type') === 'disabled') return '';
  const longest = max > 0 ? max : multiplier >= 1 ? Math.max(min, day) : min;
  const wait = (n) => Math.floor(Math.min(multiplier >= 1 ? min * multiplier ** (n - 1) : min * n, longest));
  const waits = [...new Set(Array.from({ length: shown }, (_, i) => wait(i + 1)))];
  const last = waits.at(-1);
  if (last === wait(1e6)) {
    return waits.length === 1 ? `Every retry waits ${text(last)}.` : `Retries wait ${waits.slice(0, -1).map(text).join(', ')}, then ${text(last)} each.`;
  }
  return `Retries wait ${waits.map(text).join(', ')}, and so on up to ${text(longest)}.`;
}
