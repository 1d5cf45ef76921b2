/** A table with sortable headers. A long table renders only its visible rows. */
import { html, cx, useState, useLayoutEffect, useRef, useMedia } from '../core/dom.js';
import { count } from '../core/format.js';
import { Icon } from './icons.js';

const rowHeight = 44; // --row in base.css
const drawAll = 60; // tables up to this size are rendered in full
const stackAll = 500; // the same for stacked rows, whose heights differ; longer tables do not stack
const pageSize = 50; // rows of a SmallTable that has more than drawAll
const margin = 12; // rows rendered beyond the visible ones

// useWindow returns the range [from, to) of rows to render, which is all unless there are many.
function useWindow(body, total, many) {
  const [range, set] = useState([0, drawAll]);
  useLayoutEffect(() => {
    if (!many) return undefined;
    let frame = 0;
    const look = () => {
      frame = 0;
      if (!body.current) return;
      const above = Math.max(0, -body.current.getBoundingClientRect().top);
      const from = Math.max(0, Math.floor(above / rowHeight) - margin);
      const to = Math.min(total, Math.ceil((above + window.innerHeight) / rowHeight) + margin);
      set((old) => (old[0] === from && old[1] === to ? old : [from, to]));
    };
    const soon = () => { frame ||= requestAnimationFrame(look); };
    look();
    window.addEventListener('scroll', soon, { passive: true });
    window.addEventListener('resize', soon);
    return () => {
      cancelAnimationFrame(frame);
      window.removeEventListener('scroll', soon);
      window.removeEventListener('resize', soon);
    };
  }, [many, total]);
  return many ? [Math.min(range[0], Math.max(0, total - 1)), Math.min(range[1], total)] : [0, total];
}

/**
 * @typedef {object} Column
 * @property {string} id
 * @property {string} label
 * @property {(row: *) => *} cell
 * @property {string} [group] heading over several columns
 * @property {boolean} [num] numeric, right-aligned
 * @property {boolean} [act] it has buttons
 * @property {string} [sort] key by which the API sorts, or a value to sort by here
 * @property {(row: *) => *} [by] the sort key for sorting in the browser
 * @property {boolean|'wide'|'widest'|'huge'|'spare'} [on] shown by default; 'wide' means not on a phone, 'widest' and 'huge' only on larger
 *   screens, and 'spare' where the 'wide' columns leave room: on a phone and on a huge screen
 */

/**
 * @param {{label: string, columns: Column[], rows: *[], keyOf: (row: *) => string, sort?: string, reverse?: boolean,
 *   onSort?: (column: Column) => void, start?: number, total?: number, stacks?: boolean}} props
 * start is the number of the first row, total how many there are on all pages; stacks shows each row as a block on a phone
 */
export function Table({ label, columns, rows, keyOf, sort, reverse, onSort, start = 0, total, stacks }) {
  const body = useRef(null);
  const phone = useMedia('(max-width: 46rem)');
  const many = rows.length > (stacks && phone ? stackAll : drawAll);
  const [from, to] = useWindow(body, rows.length, many);
  const groups = new Set(columns.map((c) => c.group || '')).size > 2;
  return html`
    <div class="table-wrap" role="group" aria-label=${label} tabindex="0">
      <table class=${cx('fixed', stacks && !many && 'stacks')} aria-label=${label} aria-rowcount=${(total ?? rows.length) + 1}>
        <thead>
          ${groups && html`<tr class="groups">${spans(columns).map(([text, n], i) => html`<${Group} key=${i} text=${text} span=${n} />`)}</tr>`}
          <tr>${columns.map((c) => html`<${Head} key=${c.id} column=${c} active=${(c.sort || c.id) === sort} reverse=${reverse} onSort=${onSort} />`)}</tr>
        </thead>
        <tbody ref=${body}>
          ${from > 0 && html`<${Pad} key="above" rows=${from} span=${columns.length} />`}
          ${rows.slice(from, to).map((row, i) => html`
            <tr key=${keyOf(row)} aria-rowindex=${many || total ? start + from + i + 2 : undefined}>
              ${columns.map((c) => html`<td key=${c.id} class=${c.num ? 'num' : c.act ? 'act' : undefined} data-label=${stacks && c.label}>${c.cell(row)}</td>`)}
            </tr>`)}
          ${to < rows.length && html`<${Pad} key="below" rows=${rows.length - to} span=${columns.length} />`}
        </tbody>
      </table>
    </div>`;
}

/** A cell for a name that is usually short. A long one wraps, and so pushes no column out of sight. @param {string} [name] */
export const nameCell = (name) => name && html`<span class="clip wrapped slim" title=${name}>${name}</span>`;

// Pad is a spacer for rows that are not rendered.
const Pad = ({ rows, span }) => html`
  <tr class="pad" aria-hidden="true" style=${{ height: `${rows * rowHeight}px` }}><td colspan=${span}></td></tr>`;

const Group = ({ text, span }) => (text
  ? html`<th colspan=${span} scope="colgroup"><span>${text}</span></th>`
  : html`<td colspan=${span}></td>`);

function Head({ column, active, reverse, onSort }) {
  const sortable = onSort && (column.sort || column.by);
  if (!sortable) return html`<th scope="col" class=${column.num ? 'num' : undefined}>${column.label || html`<span class="sr">Actions</span>`}</th>`;
  return html`
    <th scope="col" class=${column.num ? 'num' : undefined} aria-sort=${active ? (reverse ? 'descending' : 'ascending') : 'none'}>
      <button type="button" onClick=${() => onSort(column)}>${column.label}${active && html`<${Icon} name=${reverse ? 'down' : 'up'} />`}</button></th>`;
}

// spans merges adjacent columns of one group: [[group, columns]].
function spans(columns) {
  const out = [];
  for (const c of columns) {
    const last = out[out.length - 1];
    if (last && last[0] === (c.group || '')) last[1]++;
    else out.push([c.group || '', 1]);
  }
  return out;
}

/**
 * Sorts rows by a column: numbers numerically, and text in natural order.
 * @param {*[]} rows @param {Column|undefined} column @param {boolean} reverse
 */
export function sortRows(rows, column, reverse) {
  if (!column?.by) return rows;
  const sorted = [...rows].sort((a, b) => {
    const x = column.by(a) ?? '';
    const y = column.by(b) ?? '';
    return typeof x === 'number' && typeof y === 'number' ? x - y : String(x).localeCompare(String(y), undefined, { numeric: true });
  });
  return reverse ? sorted.reverse() : sorted;
}

/** @param {{page: number, pages: number, turn: (page: number) => void, label?: string}} props the first page is 1 */
export function Pager({ page, pages, turn, label = 'Pages' }) {
  const to = (n) => turn(Math.max(1, Math.min(n, pages)));
  return html`
    <nav class="pager" aria-label=${label}>
      <button type="button" class="btn quiet small" disabled=${page <= 1} onClick=${() => to(page - 1)} aria-label="Previous page">‹</button>
      <label><span class="sr">Page</span>
        <input type="number" min="1" max=${pages} value=${page} onChange=${(e) => to(Number(e.target.value) || 1)} /></label> of ${count(pages)}
      <button type="button" class="btn quiet small" disabled=${page >= pages} onClick=${() => to(page + 1)} aria-label="Next page">›</button>
    </nav>`;
}

// matching returns the rows that have a text in their key, or in a column that can be sorted.
function matching(rows, filter, columns, keyOf) {
  const wanted = filter.toLowerCase();
  const has = (value) => typeof value === 'string' && value.toLowerCase().includes(wanted);
  return filter ? rows.filter((row) => has(keyOf(row)) || columns.some((c) => has(c.by?.(row)))) : rows;
}

/**
 * A sortable table of fully loaded rows, for a section of a page. A long one gets pages and a filter, so that the sections
 * below it stay within reach.
 * @param {{label: string, columns: Column[], rows: *[], keyOf: (row: *) => string, empty?: *, stacks?: boolean}} props
 */
export function SmallTable({ label, columns, rows, keyOf, empty, stacks }) {
  const [order, setOrder] = useState({ sort: '', reverse: false });
  const [{ filter, page: wanted }, setView] = useState({ filter: '', page: 1 });
  if (rows.length === 0 && empty) return empty;
  const column = columns.find((c) => c.id === order.sort);
  const onSort = (c) => setOrder((old) => ({ sort: c.id, reverse: old.sort === c.id ? !old.reverse : false }));
  const named = columns.map((c) => ({ ...c, sort: c.by ? c.id : undefined }));
  const long = rows.length > drawAll || filter !== '';
  const kept = sortRows(matching(rows, filter, columns, keyOf), column, order.reverse);
  const pages = Math.ceil(kept.length / pageSize);
  const page = Math.max(1, Math.min(wanted, pages));
  const start = long ? (page - 1) * pageSize : 0;
  return html`
    ${long && html`
      <div class="tools">
        <div class="filter"><${Icon} name="search" />
          <input type="search" aria-label=${`Filter: ${label}`} placeholder="Filter" value=${filter} autocomplete="off" spellcheck="false"
            onInput=${(e) => setView({ filter: e.target.value, page: 1 })} /></div>
        <div class="side">
          <span class="count" role="status">${filter ? `${count(kept.length)} of ${count(rows.length)}` : `${count(rows.length)} in all`}</span>
          ${pages > 1 && html`<${Pager} label=${`Pages: ${label}`} page=${page} pages=${pages} turn=${(n) => setView({ filter, page: n })} />`}
        </div>
      </div>`}
    <${Table} label=${label} columns=${named} rows=${long ? kept.slice(start, start + pageSize) : kept} keyOf=${keyOf}
      sort=${order.sort} reverse=${order.reverse} onSort=${onSort} stacks=${stacks} start=${start} total=${long ? kept.length : undefined} />`;
}
