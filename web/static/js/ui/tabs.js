/** The tabs of a page. The address names the open one, so that a link or a reload opens the same tab. */
import { html } from '../core/dom.js';
import { href, useRoute } from '../core/router.js';
import { count } from '../core/format.js';

/**
 * @typedef {object} Tab
 * @property {string} id @property {string} label @property {number} [count]
 * @property {() => *} content is called only while the tab is open
 */

/** An address without a known tab opens the first. @param {{label: string, tabs: Tab[]}} props */
export function Tabs({ label, tabs }) {
  const { segments, query } = useRoute();
  const open = tabs.find((tab) => tab.id === query.tab) || tabs[0];
  const linkTo = (tab) => href(segments, { ...query, tab: tab !== tabs[0] && tab.id });
  return html`
    <nav class="tabs" aria-label=${label}>${tabs.map((tab) => html`
      <a key=${tab.id} href=${linkTo(tab)} aria-current=${tab === open ? 'page' : undefined}>
        ${tab.label}${tab.count !== undefined && html`<span class="count" aria-hidden="true">${count(tab.count)}</span>`}
      </a>`)}
    </nav>
    ${open.content()}`;
}
