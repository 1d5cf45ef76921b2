/** A diagram of a virtual host's exchanges, bindings and queues that shows where a message would be routed. */
import { html, cx, useMemo, useMedia, useState } from '../core/dom.js';
import { at, query } from '../core/api.js';
import { usePoll } from '../core/poll.js';
import { patchQuery, exchangeHref, queueHref } from '../core/router.js';
import { count, plural, short } from '../core/format.js';
import { pathOf } from '../domain/routing.js';
import { Page, Card, Empty, ErrorNote, Loading, Note, NoVhost } from '../ui/parts.js';
import { Field, Select } from '../ui/forms.js';
import { ArgumentsEditor, toObject } from '../ui/arguments.js';
import { useScope } from '../ui/shell.js';
import { useTopology } from '../ui/topology-data.js';
import { layout, sizes, narrowSizes } from './topology-layout.js';

const lead = 'How messages are routed: exchanges on the left, queues on the right. Type a routing key to see where it goes, and why.';
const maxWords = 12; // steps and names listed in a result

/** @param {{query: Record<string, any>}} props */
export function Topology({ query: q }) {
  const { vhosts, vhost: scope, hasNone } = useScope();
  const vhost = q.vhost || scope || (vhosts.includes('/') ? '/' : vhosts[0]) || '';
  const start = q.exchange || '';
  const [headers, setHeaders] = useState([]);
  const routing = useRouting(vhost, start, q.key || '', headers);
  const alternates = routing.answer?.steps.flatMap((step) => step.alternate ?? []) ?? [];
  const topology = useTopology(vhost, start ? [start, ...alternates] : [], sizes.most);
  const { graph } = topology;
  const error = topology.error ?? routing.error;
  if (hasNone) return html`<${Page} title="Topology" lead=${lead}><${NoVhost} /><//>`;
  return html`
    <${Page} title="Topology" lead=${lead}>
      <${Question} vhosts=${vhosts} vhost=${vhost} exchanges=${graph?.exchanges || []} start=${start} at=${q.key || ''}
        headers=${headers} setHeaders=${setHeaders} />
      ${error && html`<${ErrorNote} error=${error} />`}
      ${!graph && !error && html`<${Loading} />`}
      ${graph?.asks && html`
        <${Card}><${Empty} icon="topology" title="Choose an exchange">
          This virtual host has ${count(graph.total)} queues, too many for one diagram. Choose an exchange above to draw its destinations.
        <//><//>`}
      ${graph && !graph.asks && html`<${Answered} vhost=${vhost} graph=${graph} answer=${routing.answer} />`}
    <//>`;
}

// useRouting asks the broker where a message would go. While the next answer loads, it keeps the previous one for that exchange.
function useRouting(vhost, exchange, key, headerRows) {
  let path = null;
  let invalid = null;
  try {
    const headers = headerRows.length > 0 ? JSON.stringify(toObject(headerRows)) : '';
    if (exchange) path = at('preview', 'exchanges', vhost, exchange, 'routing') + query({ routing_key: key, headers });
  } catch (error) {
    invalid = error;
  }
  const { data, error } = usePoll(path);
  return { answer: data?.exchange === exchange ? data : null, error: invalid ?? error };
}

function Question({ vhosts, vhost, exchanges, start, at: key, headers, setHeaders }) {
  const named = exchanges.filter((x) => x.name).map((x) => [x.name, `${x.name} (${x.type})`]);
  return html`
    <${Card}><span></span>
      <div class="form cols">
        <${Select} label="Virtual host" value=${vhost} set=${(v) => patchQuery({ vhost: v, exchange: '' })} options=${vhosts} />
        <${Select} label="Published to" value=${start} set=${(v) => patchQuery({ exchange: v })} options=${[['', 'Choose an exchange'], ...named]} />
        <${Field} label="Routing key" value=${key} set=${(v) => patchQuery({ key: v })} placeholder="order.17.created" />
        ${start && html`<${ArgumentsEditor} label="Headers" rows=${headers} set=${setHeaders} />`}
      </div>
    <//>`;
}

function Answered({ vhost, graph, answer }) {
  const path = useMemo(() => answer && pathOf(answer), [answer]);
  const size = useMedia('(max-width: 46rem)') ? narrowSizes : sizes;
  const picture = useMemo(() => layout(graph, path, size), [graph, path, size]);
  if (picture.left.length + picture.right.length === 0) {
    return html`
      <${Card}><${Empty} icon="topology" title="Nothing to draw yet">
        Exchanges and queues of this virtual host, and the bindings between them, appear here.
      <//><//>`;
  }
  return html`
    ${path && html`<${Answer} path=${path} answer=${answer} />`}
    <${Picture} vhost=${vhost} picture=${picture} size=${size} bindings=${graph.bindings.length} asked=${!!path} />`;
}

const list = (names) => names.slice(0, maxWords).join(', ') + (names.length > maxWords ? ` and ${count(names.length - maxWords)} more` : '');

function Answer({ path, answer }) {
  const names = [...path.queues];
  const more = path.steps.length - maxWords;
  const outcome = names.length > 0 ? `${path.random ? 'may go' : 'goes'} to ${list(names)}` : 'goes to no queue';
  return html`
    <${Note} tone=${names.length ? 'ok' : 'warn'} title=${`“${answer.routing_key}” published to ${answer.exchange} ${outcome}`}>
      ${answer.internal && html`<span class="step">${answer.exchange} is internal, so clients cannot publish to it</span>`}
      ${path.steps.slice(0, maxWords).map((s) => html`<span class="step">${s}</span>`)}
      ${more > 0 && html`<span class="step">and ${count(more)} more</span>`}
    <//>`;
}

function Picture({ vhost, picture, size, bindings, asked }) {
  const { left, right, lines, deadLetters, alternates, height, hidden } = picture;
  const words = `${plural(left.length, 'exchange')}, ${plural(right.length, 'queue')}, ${plural(bindings, 'binding')}`;
  return html`
    <${Card} class="picture">
      <div class="table-wrap" tabindex="0" role="region" aria-label="Diagram of the bindings">
        <svg class="topology" viewBox=${`0 0 ${size.width} ${height}`} role="group" aria-label=${words}>
          ${lines.map((l) => html`<${Line} key=${l.id} line=${l} asked=${asked} />`)}
          <marker id="arrow" viewBox="0 0 8 8" refX="8" refY="4" markerWidth="6" markerHeight="6" orient="auto"><path d="M0 0L8 4L0 8z" /></marker>
          ${deadLetters.map((l) => html`
            <path key=${l.queue} class=${cx('dead', asked && 'dim')} d=${l.curve} marker-end="url(#arrow)"><title>${`${l.queue} dead-letters to ${l.target}`}</title></path>`)}
          <marker id="alternate-arrow" class="alternate" viewBox="0 0 8 8" refX="8" refY="4" markerWidth="6" markerHeight="6" orient="auto">
            <path d="M0 0L8 4L0 8z" />
          </marker>
          ${alternates.map((l) => html`
            <path key=${l.exchange} class=${cx('alternate', asked && !l.on && 'dim')} d=${l.curve} marker-end="url(#alternate-arrow)">
              <title>${`${l.exchange} passes what it cannot route to ${l.target}`}</title>
            </path>`)}
          ${left.map((b) => html`<${Box} key=${b.name} kind="Exchange" box=${b} size=${size} to=${exchangeHref(vhost, b.name)} asked=${asked} />`)}
          ${right.map((b) => html`<${Box} key=${b.name} kind="Queue" box=${b} size=${size} to=${queueHref(vhost, b.name)} asked=${asked} />`)}
        </svg>
      </div>
      ${deadLetters.length + alternates.length > 0 && html`
        <p class="key muted small">
          <span><i></i>Binding</span>
          ${deadLetters.length > 0 && html`<span><i class="dead"></i>Dead-lettered messages</span>`}
          ${alternates.length > 0 && html`<span><i class="alternate"></i>To the alternate exchange</span>`}
        </p>`}
      ${hidden.boxes > 0 && html`<p class="muted">${count(hidden.boxes)} more are not drawn.</p>`}
      ${hidden.lines > 0 && html`
        <p class="muted">${plural(hidden.lines, 'line is', 'lines are')} not drawn. Choose an exchange and a routing key to draw their bindings first.</p>`}
    <//>`;
}

function Box({ kind, box, size, to, asked }) {
  const { name, x, y, ready } = box;
  const more = box.type || (ready > 0 ? `${short(ready)} ready` : '');
  const half = Math.floor(size.letters / 2); // related names differ at either end
  const clip = name.length > size.letters ? `${name.slice(0, half - 1)}…${name.slice(-half)}` : name;
  return html`
    <a href=${to} class=${cx('box', box.on && 'on', asked && !box.on && 'dim')}>
      <title>${`${kind} ${name}${more ? `, ${more}` : ''}`}</title>
      <rect x=${x} y=${y - 15} width=${size.box} height="30" rx="8" />
      <text x=${x + 12} y=${y + 5}>${clip}</text>
      ${more && size === sizes && html`<text class="more" x=${x + size.box - 12} y=${y + 5}>${more}</text>`}
    </a>`;
}

function Line({ line: l, asked }) {
  const keys = l.keys.map((k) => k || '(no key)').join(', ') + (l.count > l.keys.length ? ` and ${count(l.count - l.keys.length)} more` : '');
  return html`
    <path class=${cx('line', l.why && 'on', asked && !l.why && 'dim')} d=${l.curve}>
      <title>${`${l.source} → ${l.destination}: ${keys}${l.why ? `\n${l.why}` : ''}`}</title>
    </path>`;
}
