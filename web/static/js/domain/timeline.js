/** Arranges the events of GET /api/timeline for the Timeline page. */

/**
 * @typedef {object} TimelineEvent
 * @property {string} id
 * @property {number} timestamp ms since 1970
 * @property {string} kind
 * @property {string} severity
 * @property {string} vhost
 * @property {string} object_type
 * @property {string} object
 * @property {string} node
 * @property {string} user
 * @property {string} text
 * @property {string} [detail]
 * @property {number} [messages] that a purge, a deletion or a transfer has taken
 * @property {string} [removal] the ID under which the bin may keep those, or the former definitions
 * @property {string} [phase] of a finding: begin, worse or end
 * @property {number} [since] when a finding that ends began
 */

/** A row stands for its events only if there are at least this many. */
const foldFrom = 4;
/** How far apart two events of one row may be, in ms. */
const foldGap = 15 * 60 * 1000;

/** @param {TimelineEvent} e */
const likeness = (e) => [e.kind, e.phase, e.severity, e.vhost, e.user, e.messages > 0, e.text.endsWith('after a crash.')].join('\n');

/**
 * Folds each series of similar events into one row, so that a storm does not bury what else happened.
 * @param {TimelineEvent[]} events newest first
 * @returns {TimelineEvent[][]} the rows, newest first
 */
function fold(events) {
  /** @type {Map<string, TimelineEvent[]>} */
  const latest = new Map();
  /** @type {Map<TimelineEvent, TimelineEvent[]>} */
  const seriesOf = new Map();
  for (const e of events) {
    let series = latest.get(likeness(e));
    if (!series || series[series.length - 1].timestamp - e.timestamp > foldGap) {
      series = [];
      latest.set(likeness(e), series);
    }
    series.push(e);
    seriesOf.set(e, series);
  }
  return events.flatMap((e) => {
    const series = seriesOf.get(e);
    if (series.length < foldFrom) return [[e]];
    return series[0] === e ? [series] : [];
  });
}

/**
 * Groups the rows by their day in the browser's time zone.
 * @param {TimelineEvent[]} events newest first
 * @returns {[day: string, rows: TimelineEvent[][]][]}
 */
export function byDay(events) {
  /** @type {Map<string, TimelineEvent[]>} */
  const days = new Map();
  const format = new Intl.DateTimeFormat(undefined, { dateStyle: 'full' });
  for (const e of events) {
    const day = format.format(e.timestamp);
    if (!days.has(day)) days.set(day, []);
    days.get(day).push(e);
  }
  return [...days].map(([day, list]) => [day, fold(list)]);
}

/** @type {Record<string,string>} by kind, or by its first word */
const labels = {
  'node.crash': 'crash', 'node.start': 'start', 'node.stop': 'stop', 'queue.purge': 'purge', 'finding.mute': 'change',
  'finding.unmute': 'change', 'failover.down': 'node down', failover: 'node back', alarm: 'alarm', finding: 'finding',
  refused: 'refused', login: 'login', logout: 'login', backup: 'backup', transfer: 'transfer', message: 'messages',
  'operation.apply': 'apply', operation: 'restore', 'operation.promote': 'promotion', 'operation.switch': 'switchover',
  'bin.undo': 'undo', 'bin.forget': 'erased', 'bin.evict': 'evicted',
};

/**
 * The word beside an event, and its colour.
 * @param {TimelineEvent} e
 * @returns {{label: string, tone?: 'ok'|'warn'|'bad'}}
 */
export function badgeOf(e) {
  if (e.phase === 'end') return { label: 'ended', tone: 'ok' };
  const label = labels[e.kind] || labels[e.kind.split('.')[0]] || 'change';
  if (e.severity === 'critical') return { label, tone: 'bad' };
  return e.severity === 'warning' ? { label, tone: 'warn' } : { label };
}
