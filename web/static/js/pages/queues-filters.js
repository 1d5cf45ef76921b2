/** The filters of the queue list. They are in the URL, so other pages can link to a filtered list. */
import { html } from '../core/dom.js';
import { at } from '../core/api.js';
import { usePoll } from '../core/poll.js';
import { patchQuery } from '../core/router.js';

/** @type {[name: string, label: string, options: string[][]][]} */
const choices = [
  ['state', 'State', [['', 'Any state'], ['running', 'Running'], ['unavailable', 'Unavailable'],
    ['leaderless', 'Leaderless'], ['minority', 'In a minority'], ['paused', 'Paused'], ['syncing', 'Syncing']]],
  ['type', 'Type', [['', 'Any type'], ['classic', 'Classic'], ['quorum', 'Quorum'], ['stream', 'Stream']]],
  ['replicas', 'Replicas', [
    ['', 'Any replicas'], ['unprotected', 'Without a synced replica'], ['one', 'Not replicated'], ['several', 'Replicated'], ['degraded', 'Replica down or behind'],
  ]],
];

// The filters that only links set, with their labels.
const linked = {
  leader: (node) => `Led by ${node}`, in_sync_on: (node) => `In sync on ${node}`, operator_policy: (name) => `Operator policy ${name}`,
};

/** The names of all filters, in the URL and in the API. */
export const filterNames = [...choices.map(([name]) => name), 'policy', 'has_policy', ...Object.keys(linked)];

const Choice = ({ label, value, options, set }) => html`
  <select aria-label=${`Filter by ${label.toLowerCase()}`} value=${value} onChange=${(e) => set(e.target.value)}>
    ${options.map(([v, text]) => html`<option key=${v} value=${v} selected=${v === value}>${text}</option>`)}
  </select>`;

const Chip = ({ text, name }) => html`
  <button type="button" class="chip" aria-label=${`Remove the filter: ${text}`} onClick=${() => patchQuery({ [name]: '', page: '' })}>${text} ×</button>`;

// PolicyChoice puts = before each name, so that no name can be taken for the choice of no policy.
function PolicyChoice({ query, vhost }) {
  const policies = usePoll(`${vhost ? at('policies', vhost) : '/policies'}?columns=name`, { once: true }).data || [];
  const names = [...new Set([...policies.map((p) => p.name), query.policy].filter(Boolean))].sort();
  const value = query.policy ? `=${query.policy}` : query.has_policy === 'false' ? 'none' : '';
  const set = (v) => patchQuery({ policy: v.startsWith('=') ? v.slice(1) : '', has_policy: v === 'none' ? 'false' : '', page: '' });
  return html`<${Choice} label="Policy" value=${value} set=${set} options=${[['', 'Any policy'], ['none', 'No policy'], ...names.map((n) => [`=${n}`, n])]} />`;
}

/** @param {{query: Record<string,string>, vhost: string, chosen: string}} props vhost is that of the list, and chosen that of the top bar */
export const QueueFilters = ({ query, vhost, chosen }) => html`
  <div class="queue-filters" role="group" aria-label="Filters">
    ${choices.map(([name, label, options]) => html`
      <${Choice} key=${name} label=${label} value=${query[name] || ''} options=${options} set=${(v) => patchQuery({ [name]: v, page: '' })} />`)}
    <${PolicyChoice} query=${query} vhost=${vhost} />
    ${Object.entries(linked).map(([name, text]) => query[name] && html`<${Chip} key=${name} name=${name} text=${text(query[name])} />`)}
    ${vhost !== chosen && html`<${Chip} name=${vhost ? 'vhost' : 'everywhere'} text=${vhost ? `Virtual host ${vhost}` : 'All virtual hosts'} />`}
  </div>`;
