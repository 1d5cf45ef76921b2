/** The parts of a queue's page that only a stream has: its extent, and its groups with their lag. */
import { html } from '../core/dom.js';
import { at, put } from '../core/api.js';
import { may } from '../core/session.js';
import { usePoll, refresh } from '../core/poll.js';
import { href } from '../core/router.js';
import { bytes, count, duration, plural, short, time } from '../core/format.js';
import { isDown } from '../domain/queue-state.js';
import { Card, Empty, Facts, Fold, Loaded, Tile } from '../ui/parts.js';
import { Kpi } from '../ui/kpi.js';
import { Chart } from '../ui/chart.js';
import { SmallTable } from '../ui/table.js';
import { Form, Field, Radios, useForm } from '../ui/forms.js';
import { Dialog, ask, say } from '../ui/dialog.js';
import { Names } from './stream-names.js';

/** The path of a stream's groups that have metrics. @param {string} vhost @param {string} name */
export const trackingPath = (vhost, name) => `${at('stream', vhost, name, 'tracking')}?monitored=true`;

/** A lag in seconds as a duration. @param {number} seconds */
export const behind = (seconds) => (seconds >= 1 ? duration(seconds * 1000) : `${Number(seconds || 0).toFixed(seconds ? 1 : 0)} s`);

/** A stream's key figures, before the tiles that all queues have. @param {{queue: Record<string, any>}} props */
export const StreamNumbers = ({ queue: q }) => html`
  <${Kpi} label=${q.last_known ? 'messages kept, last known' : 'messages kept'} value=${count((q.last_known || q).messages)}
    details=${(q.last_known || q).messages_details} colour=${1} />
  <${Tile} label="on disk" value=${bytes(q.message_bytes)} more=${!isDown(q) && q.segments !== undefined && plural(q.segments, 'segment')} />`;

/** What a stream holds. @param {{queue: Record<string, any>}} props */
export const Extent = ({ queue: q }) => html`
  <${Card} title="Messages">
    <${Facts} items=${[
    ['First offset', count(q.first_offset)], ['Next offset', count(q.next_offset)],
    ['Oldest message', q.first_timestamp && time(q.first_timestamp)], ['Newest message', q.last_timestamp && time(q.last_timestamp)],
    ['Retention', retention(q)],
  ]} />
  <//>`;

function retention(q) {
  const setting = (key) => q.effective_policy_definition?.[key] ?? q.arguments?.[`x-${key}`];
  const size = setting('max-length-bytes');
  const limits = [setting('max-age'), size !== undefined && bytes(size)].filter(Boolean);
  return limits.length > 0 ? `up to ${limits.join(' and ')}` : 'none: the stream grows until it reaches a quota or the disk alarm';
}

const curvesShown = 8;

// lagSeries returns a curve for each of the groups furthest behind: the leader's history, and the current value.
function lagSeries({ groups, history }, key) {
  const now = Date.now();
  const past = new Map(Object.entries(history || {}));
  return mostBehind(groups).sort((a, b) => a.name.localeCompare(b.name)).map((g) => {
    const earlier = past.get(g.name) || [{ ...g, timestamp: now - 5000 }]; // a line needs two points
    const points = [...earlier, { ...g, timestamp: Math.max(now, earlier.at(-1).timestamp + 1) }];
    return { label: g.name, now: g[key] ?? 0, details: { samples: points.reverse().map((p) => ({ timestamp: p.timestamp, sample: p[key] ?? 0 })) } };
  });
}

const mostBehind = (groups) => [...groups].sort((a, b) => (b.lag ?? 0) - (a.lag ?? 0)).slice(0, curvesShown);

const groupColumns = (q) => [
  { id: 'name', label: 'Group', by: (g) => g.name, cell: (g) => html`<span class="strong clip">${g.name}</span>` },
  { id: 'members', label: 'Members', num: true, by: (g) => g.members, cell: (g) => count(g.members) },
  {
    id: 'next', label: 'Next offset', num: true, by: (g) => g.offset,
    cell: (g) => (g.offset === null ? '–' : html`<a href=${href(['stream', q.vhost, q.name], { offset: String(g.offset + 1) })}>${count(g.offset + 1)}</a>`),
  },
  { id: 'lag', label: 'Lag in messages', num: true, by: (g) => g.lag, cell: (g) => count(g.lag) },
  { id: 'seconds', label: 'Lag in time', num: true, by: (g) => g.lag_seconds, cell: (g) => behind(g.lag_seconds) },
  may.operate() && {
    id: 'reset', label: '', act: true,
    cell: (g) => html`
      <button type="button" class="btn small" aria-label=${`Reset offset of ${g.name}`} onClick=${() => ask(Reset, { queue: q, group: g })}>Reset offset</button>`,
  },
].filter(Boolean);

const noGroups = html`
  <${Empty} icon="user" title="No groups">A consumer with the argument x-stream-group, or one that stores its offset, appears here with its lag.<//>`;

/** A stream's groups and named producers. @param {{queue: Record<string, any>}} props */
export function Groups({ queue: q }) {
  const path = trackingPath(q.vhost, q.name);
  const poll = usePoll(isDown(q) ? null : `${path}&history=true`);
  const groups = poll.data?.groups;
  const series = (key) => lagSeries(poll.data, key);
  return !isDown(q) && html`
    <${Fold} id="stream.groups" title="Groups" count=${groups?.length} flush>
      <${Loaded} poll=${poll}>${() => html`
        <${SmallTable} label="Groups" columns=${groupColumns(q)} rows=${groups} keyOf=${(g) => g.name} stacks empty=${noGroups} />`}<//>
    <//>
    ${groups?.length > 0 && html`
      <div class="grid two">
        <${Chart} id="stream.lag" title="Lag in messages" series=${series('lag')} format=${short} />
        <${Chart} id="stream.seconds" title="Lag in time" series=${series('lag_seconds')} format=${behind} />
      </div>`}
    <${Fold} id="stream.names" title="Stored offsets and named producers" open=${false} flush><${Names} queue=${q} /><//>`;
}

const places = [
  ['first', 'The oldest message', 'Read everything again.'], ['next', 'The next new message', 'Skip the backlog.'],
  ['offset', 'An offset', 'Continue with that message.'], ['time', 'A time', 'Continue with what was stored from then on.'],
];

function Reset({ queue: q, group: g, done }) {
  const [f, on] = useForm({ place: 'first', offset: String((g.offset ?? -1) + 1), time: '' });
  const send = async () => {
    const body = { offset: { offset: Number(f.offset) }, time: { timestamp: new Date(f.time).getTime() } }[f.place] || { offset: f.place };
    await put(at('stream', q.vhost, q.name, 'offsets', g.name), body);
    done(true);
    say(`Offset of “${g.name}” reset`);
    refresh();
  };
  return html`
    <${Dialog} title=${`Reset the offset of “${g.name}”`} wide done=${done}>
      <${Form} send=${send} button="Set offset" danger>
        ${g.members > 0 && html`<p class="wide">The group has ${plural(g.members, 'member')}. Stop them first, or the node refuses the change.</p>`}
        <${Radios} label="Continue at" value=${f.place} set=${on('place')} options=${places} cards />
        ${f.place === 'offset' && html`
          <${Field} label="Offset" type="number" min="0" value=${f.offset} set=${on('offset')} required
            hint=${`The stream has the offsets from ${count(q.first_offset)} up to ${count(q.next_offset)}.`} />`}
        ${f.place === 'time' && html`<${Field} label="Time" type="datetime-local" step="1" value=${f.time} set=${on('time')} required />`}
      <//>
    <//>`;
}
