/** Shows the definitions of a removal, each as it was and as it is. An apply can have many thousands, so the lists have pages. */
import { html, useState } from '../core/dom.js';
import { count } from '../core/format.js';
import { labelOf, settingsOf } from '../domain/bin.js';
import { Badge } from './parts.js';
import { Icon } from './icons.js';
import { Pager } from './table.js';

/** @typedef {import('../domain/bin.js').ChangedObject} ChangedObject */

const pageSize = 5;

/**
 * A list under a heading, which gets pages and a filter if it is long. It shows nothing without items. It must not be inside
 * a form, because Enter in its fields would send that form.
 * @param {{title: string, items: *[], textOf?: (item: *) => string, show?: (item: *) => *}} props the filter searches textOf
 */
export function PagedList({ title, items, textOf = String, show = textOf }) {
  const [{ filter, page: wanted }, setView] = useState({ filter: '', page: 1 });
  if (items.length === 0) return null;
  const isLong = items.length > pageSize;
  const matches = isLong ? items.filter((item) => textOf(item).toLowerCase().includes(filter.toLowerCase())) : items;
  const pages = Math.ceil(matches.length / pageSize);
  const page = Math.max(1, Math.min(wanted, pages));
  return html`
    <section class="paged">
      <h3>${title}</h3>
      ${isLong && html`
        <div class="tools">
          <div class="filter"><${Icon} name="search" />
            <input type="search" aria-label=${`Filter: ${title}`} placeholder="Filter" value=${filter} autocomplete="off" spellcheck="false"
              onInput=${(e) => setView({ filter: e.target.value, page: 1 })} /></div>
          <div class="side">
            <span class="count" role="status">${filter ? `${count(matches.length)} of ${count(items.length)}` : `${count(items.length)} in all`}</span>
            ${pages > 1 && html`<${Pager} label=${`Pages: ${title}`} page=${page} pages=${pages} turn=${(n) => setView({ filter, page: n })} />`}
          </div>
        </div>`}
      <ul class="diffs" aria-label=${title}>${matches.slice((page - 1) * pageSize, page * pageSize).map((item) => html`<li>${show(item)}</li>`)}</ul>
    </section>`;
}

/** @param {{object: ChangedObject, label: string}} props */
function WasAndIs({ object: o, label }) {
  const now = o.is ? 'exists again' : 'deleted';
  const state = o.is && !o.deleted ? 'overwritten' : now;
  return html`
    <p><span class="strong">${label}</span> <${Badge} tone=${o.is ? 'warn' : 'bad'}>${state}<//></p>
    <ul>${settingsOf(o).map(({ name, was, is }) => html`
      <li class=${o.is && was === is ? 'muted' : undefined}>
        <code>${name}</code>${o.is && was !== is ? html` was <code>${was}</code>, is <code>${is}</code>` : html`: <code>${was}</code>`}
      </li>`)}</ul>`;
}

/** @param {{removal: import('../domain/bin.js').Removal}} props the removal comes from a list for its ID, which has the settings */
export function Definitions({ removal: r }) {
  const textOf = (/** @type {ChangedObject} */ o) => labelOf(o, r.vhost);
  return html`
    <${PagedList} title=${r.kind === 'vhost' ? 'Its links and permissions' : 'Definitions, as they were and as they are'} items=${r.objects}
      textOf=${textOf} show=${(o) => html`<${WasAndIs} object=${o} label=${textOf(o)} />`} />`;
}
