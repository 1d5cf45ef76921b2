/** The events of the timeline that concern a page's object, as marks in its charts and as a list below each chart. */
import { html } from '../core/dom.js';
import { query } from '../core/api.js';
import { plural, time } from '../core/format.js';
import { usePoll } from '../core/poll.js';
import { href } from '../core/router.js';

const mostEvents = 200; // for one request
const mostListed = 8; // below one chart
// These kinds get a request of their own, so that a flood of purges or findings does not push out the mark of a crash.
const incidents = ['node', 'failover', 'alarm', 'cluster'];

/** @typedef {{id: string, timestamp: number, severity: string, text: string, user?: string}} TimelineEvent */

// The timeline's filter for each kind of page, from the segments of the page's address.
const filters = {
  overview: () => ({}),
  vhost: ([, vhost]) => ({ vhost }),
  node: ([, node]) => ({ node }),
  queue: ([, vhost, queue]) => ({ vhost, queue }),
  exchange: ([, vhost, exchange]) => ({ vhost, exchange }),
};

/**
 * The events of a page's object in a period.
 * @param {string} kind of the page @param {string[]} segments of its address
 * @param {import('./period.js').Period} period
 * @returns {{list: TimelineEvent[], filter?: Record<string, any>, partial: boolean}} list has the newest first
 */
export function useEvents(kind, segments, { age, step, until }) {
  const filter = filters[kind]?.(segments);
  const unit = Math.max(step, 60) * 1000; // rounding keeps the path the same from one rendering to the next
  const from = Math.floor(((until ?? Date.now()) - (age + step) * 1000) / unit) * unit;
  const pathOf = (kinds) => filter && `/timeline${query({ ...filter, from, to: until, kind: kinds, routine: 'false', limit: mostEvents })}`;
  const pages = [usePoll(pathOf(incidents.join()) || null).data, usePoll(pathOf(`-${incidents.join(',-')}`) || null).data];
  const list = pages.flatMap((page) => page?.events || []).sort((a, b) => b.timestamp - a.timestamp);
  return { list, filter, partial: pages.some((page) => page?.events.length >= mostEvents || page?.missing_nodes.length > 0) };
}

/** The name of the CSS variable with an event's colour. @param {TimelineEvent} event */
const colourOf = ({ severity }) => ({ critical: '--bad', warning: '--warn' }[severity] || '--accent');

/**
 * A uPlot plugin that draws a thin line with a flag at each event.
 * @param {() => TimelineEvent[]} events @param {(name: string) => string} token returns the value of a CSS variable
 */
export function eventMarks(events, token) {
  const draw = (u) => {
    const { ctx, bbox } = u;
    const size = 4 * devicePixelRatio;
    ctx.save();
    for (const event of events()) {
      const x = u.valToPos(Math.min(event.timestamp / 1000, u.scales.x.max), 'x', true);
      ctx.fillStyle = token(colourOf(event));
      ctx.globalAlpha = 0.35;
      ctx.fillRect(x - devicePixelRatio / 2, bbox.top, devicePixelRatio, bbox.height);
      ctx.globalAlpha = 1;
      ctx.beginPath();
      ctx.moveTo(x - size, bbox.top - size);
      ctx.lineTo(x + size, bbox.top - size);
      ctx.lineTo(x, bbox.top + size);
      ctx.fill();
    }
    ctx.restore();
  };
  return { hooks: { draw } };
}

/**
 * The marks of one chart in words, for the keyboard and for touch screens.
 * @param {{events: TimelineEvent[], range: Record<string, any>, from: number}} props from is the chart's beginning in Unix ms
 */
export function EventList({ events, range, from }) {
  const { filter, partial } = range.events;
  return html`
    <details class="chart-events">
      <summary>${plural(events.length, 'event')} marked${partial ? ', and there may be more' : ''}</summary>
      <ul>${events.slice(0, mostListed).map((e) => html`
        <li key=${e.id} style=${{ '--swatch': `var(${colourOf(e)})` }}>
          <time>${time(e.timestamp)}</time> ${e.text}</li>`)}
      </ul>
      <a href=${href(['timeline'], { ...filter, from, to: range.period.until })}>Show this period in the timeline</a>
    </details>`;
}
