/** Formats numbers, sizes and times. A missing value is shown as a dash, never as 0. */

const dash = '–';
const whole = new Intl.NumberFormat(undefined, { maximumFractionDigits: 0 });
const tenths = new Intl.NumberFormat(undefined, { minimumFractionDigits: 1, maximumFractionDigits: 1 });

const absent = (n) => typeof n?.valueOf() !== 'number' || Number.isNaN(n); // a long integer is an object; see exactNumber

/** @param {number} n */
export const count = (n) => (absent(n) ? dash : whole.format(n));

/** @type {[from: number, unit: number, name: string][]} */
const shortUnits = [[1e9, 1e9, ' G'], [1e6, 1e6, ' M'], [1e4, 1e3, ' k']];

/** A count in compact form: 12.3 k. @param {number} n */
export function short(n) {
  if (absent(n)) return dash;
  for (const [from, unit, name] of shortUnits) {
    if (Math.abs(n) >= from) return tenths.format(n / unit) + name;
  }
  return whole.format(n);
}

/** A rate per second. @param {number} n */
export const rate = (n) => (absent(n) ? dash : n === 0 ? '0/s' : n < 10 ? `${tenths.format(n)}/s` : `${short(Math.round(n))}/s`);

/** A rate per second with all its digits. @param {number} n */
export const exactRate = (n) => (n >= 10 ? `${count(n)}/s` : rate(n));

/** @param {number} n a size in bytes */
export function bytes(n) {
  if (absent(n)) return dash;
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];
  let i = 0;
  let value = n;
  while (Math.abs(value) >= 1024 && i < units.length - 1) {
    value /= 1024;
    i++;
  }
  return `${i === 0 || value >= 100 ? whole.format(value) : tenths.format(value)} ${units[i]}`;
}

/** Bytes per second. @param {number} n */
export const byteRate = (n) => (absent(n) ? dash : `${bytes(n)}/s`);

/** @param {number} ms */
export function duration(ms) {
  if (absent(ms)) return dash;
  const s = Math.floor(ms / 1000);
  if (ms < 1000) return `${ms} ms`;
  if (s < 60) return `${s} s`;
  if (s < 600) return `${Math.floor(s / 60)} min ${s % 60 ? `${s % 60} s` : ''}`.trim();
  if (s < 3600) return `${Math.floor(s / 60)} min`;
  if (s < 86400) return `${Math.floor(s / 3600)} h ${Math.floor((s % 3600) / 60)} min`;
  return `${Math.floor(s / 86400)} d ${Math.floor((s % 86400) / 3600)} h`;
}

/** The time since a moment; at least a second, as the node's clock may be ahead. @param {number} moment ms since 1970 */
export const elapsed = (moment) => duration(Math.max(1000, Date.now() - moment));

/** @type {[ms: number, name: string][]} */
const timeUnits = [[86400000, 'day'], [3600000, 'hour'], [60000, 'minute'], [1000, 'second']];

/** Milliseconds in the largest unit that divides them evenly: 3600000 is “1 hour”. @param {number} ms */
export function span(ms) {
  for (const [size, unit] of timeUnits) {
    if (ms >= size && ms % size === 0) return `${count(ms / size)} ${unit}${ms === size ? '' : 's'}`;
  }
  return `${count(ms)} ms`;
}

/** A date and time in the user's time zone. @param {number|string} moment ms since 1970, or RFC 3339 */
export const time = (moment) => (moment ? new Date(moment).toLocaleString() : dash);

/**
 * Formats a time for a datetime-local input, which has no zone.
 * @param {string} [ms] since 1970, from a URL; anything else gives ''
 */
export function inputTime(ms) {
  if (!/^\d{1,14}$/.test(ms)) return '';
  return new Date(Number(ms) - new Date(Number(ms)).getTimezoneOffset() * 60000).toISOString().slice(0, 19);
}

/** The time of day. @param {number} ms */
export const clock = (ms) => (ms ? new Date(ms).toLocaleTimeString() : dash);

/** “1 queue”, “3 queues”. @param {number} n @param {string} one @param {string} [many] */
export const plural = (n, one, many = one + 's') => `${count(n)} ${n === 1 ? one : many}`;

/** A rate inside an object: rateOf(queue.message_stats, 'publish'). */
export const rateOf = (stats, key) => stats?.[`${key}_details`]?.rate;

/** An exchange's display name. @param {string} name */
export const exchangeLabel = (name) => name || '(AMQP default)';
