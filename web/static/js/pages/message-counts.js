/** Counts of a queue's matching messages by cause of death, routing key and a chosen header. A click filters. */
import { html, useState, useEffect, useRef } from '../core/dom.js';
import { at, get } from '../core/api.js';
import { patchQuery } from '../core/router.js';
import { clock, count, plural } from '../core/format.js';
import { reasonText } from '../domain/dead-letters.js';
import { withHeader } from '../domain/search.js';
import { searchQuery } from '../ui/browse.js';
import { Field } from '../ui/forms.js';
import { ErrorNote, Meter } from '../ui/parts.js';

// A count reads every message, so a longer queue than this is counted only on request.
const automatic = { messages: 1_000_000, bytes: 2 ** 30 };
const firstRows = 5;
const idle = { report: null, running: false, error: null };

/**
 * @typedef {object} Counts
 * @property {?Record<string, any>} report the node's latest report
 * @property {boolean} running
 * @property {?(Error & {status?: number, reason?: string})} error
 * @property {() => void} start counts, however long the queue is
 * @property {() => void} stop
 * @property {() => void} again repeats the count after the queue has changed
 */

/**
 * Counts the matches whenever the conditions change. Leaving the page cancels the count.
 * @param {?Record<string, any>} queue as the API shows it, once it is loaded
 * @param {Record<string, any>} params the conditions and the state
 * @param {string} [header] the name of a header to count by
 * @returns {Counts}
 */
export function useCounts(queue, params, header) {
  const by = ['death', 'routing_key', ...(header ? [`header:${header}`] : [])];
  const countable = queue && queue.type !== 'stream';
  const path = countable ? at('queues', queue.vhost, queue.name, 'counts') + searchQuery({ ...params, by }) : '';
  const [state, set] = useState({ ...idle, path });
  const [asked, setAsked] = useState(false);
  const [round, setRound] = useState(0);
  const abort = useRef(null);
  useEffect(() => {
    const isLong = queue?.messages > automatic.messages || queue?.message_bytes > automatic.bytes;
    if (!path || (isLong && !asked)) {
      set({ ...idle, path });
      return undefined;
    }
    const mine = new AbortController();
    abort.current = mine;
    let report = null;
    const show = (running, error = null) => abort.current === mine && set({ report, running, error, path });
    const onLines = (lines) => {
      const last = lines.findLast((line) => line.startsWith('data: '));
      if (last) report = { ...JSON.parse(last.slice('data: '.length)), at: Date.now() };
      show(true);
    };
    show(true);
    get(path, { signal: mine.signal, onLines }).then(
      () => show(false, report?.done ? null : new Error(`The count ended early: ${report?.error ?? 'no answer'}`)),
      (error) => show(false, error.name === 'AbortError' ? null : error),
    );
    return () => {
      abort.current = null;
      mine.abort();
    };
  }, [path, round]);
  const again = () => setRound((n) => n + 1);
  const start = () => {
    setAsked(true);
    again();
  };
  const stop = () => abort.current?.abort();
  return { ...(state.path === path ? state : { ...idle, running: true }), start, again, stop };
}

// status says what the counts cover.
function status({ report: r, running }) {
  if (!r) return running ? 'Counting …' : 'Not counted. A count reads every message of the queue.';
  const damaged = r.unreadable > 0 ? ` ${plural(r.unreadable, 'message')} could not be read.` : '';
  const hint = r.matched > 0 ? ' Click a count to select its messages.' : '';
  if (r.done) return `Matching: ${count(r.matched)} of ${plural(r.examined, 'message')}, at ${clock(r.at)}.${damaged}${hint}`;
  return `${running ? 'Counting' : 'Incomplete'}: ${count(r.examined)} of ${plural(r.total, 'message')} read.`;
}

/** @param {{counts: Counts, q: Record<string,string>, headers: string[]}} props headers are names to suggest */
export function MessageCounts({ counts, q, headers }) {
  const { report, running, error } = counts;
  // The rows stay until the next count has its first report, so that a clicked row keeps the focus.
  const shown = useRef([]);
  if (report || !running) shown.current = report?.groups ?? [];
  const [deaths, keys, byHeader] = shown.current;
  const values = byHeader?.by === `header:${q.by}` ? byHeader : undefined;
  const cause = (row) => `${reasonText(row.value)} in ${row.queue}`;
  return html`
    <section class="m-counts" aria-label="Counts">
      <div class="row">
        <span class="muted" aria-live=${running ? 'off' : 'polite'}>${status(counts)}</span>
        ${running && report && html`
          <${Meter} value=${report.examined} max=${report.total} label="Messages counted" tone="ok" />`}
        ${!report?.done && html`
          <button type="button" class="btn small" onClick=${running ? counts.stop : counts.start}>
            ${running ? 'Stop counting' : 'Count messages'}</button>`}
      </div>
      ${error && html`<${ErrorNote} error=${error} />`}
      <div class="count-groups">
        <${Group} title="Cause of death" group=${deaths} none="not dead-lettered" label=${cause}
          pick=${(row) => patchQuery({ reason: row.value, source: row.queue })} />
        <${Group} title="Routing key" group=${keys} none="without a key" label=${(row) => row.value}
          pick=${(row) => patchQuery({ exact_key: row.value, key: '' })} />
        <${Group} group=${values} none="without this header" label=${(row) => row.value || '(empty)'}
          pick=${(row) => patchQuery(withHeader(q, q.by, row.value))}>
          <${HeaderChoice} chosen=${q.by ?? ''} names=${headers} />
        <//>
      </div>
    </section>`;
}

const typing = 350; // ms after the last keystroke before the count starts

function HeaderChoice({ chosen, names }) {
  const [name, set] = useState(chosen);
  useEffect(() => set(chosen), [chosen]);
  useEffect(() => {
    const timer = setTimeout(() => name !== chosen && patchQuery({ by: name }), typing);
    return () => clearTimeout(timer);
  }, [name]);
  return html`<${Field} label="Count by header" value=${name} set=${set} list=${names} placeholder="name" />`;
}

function Group({ title, group, none, label, pick, children }) {
  const [all, setAll] = useState(false);
  const rows = group?.values ?? [];
  const rest = [
    [group?.rarer, 'with rarer values'],
    [group?.uncounted, 'with values too many or too long to count'],
    [group?.missing, none],
  ].filter(([n]) => n > 0);
  return html`
    <div>
      ${title ? html`<h2 class="label">${title}</h2>` : children}
      <ul>
        ${(all ? rows : rows.slice(0, firstRows)).map((row) => html`
          <li key=${JSON.stringify([row.value, row.queue])}>
            <button type="button" class="count-row" title="Show only these messages" onClick=${() => pick(row)}>
              <b>${count(row.messages)}</b> <span class="break">${label(row)}</span></button>
          </li>`)}
        ${rows.length > firstRows && html`
          <li><button type="button" class="btn quiet small" aria-expanded=${String(all)} onClick=${() => setAll(!all)}>
            ${all ? 'Fewer values' : plural(rows.length - firstRows, 'more value')}</button></li>`}
        ${rest.map(([n, text]) => html`<li class="count-row muted"><b>${count(n)}</b> <span>${text}</span></li>`)}
      </ul>
    </div>`;
}
