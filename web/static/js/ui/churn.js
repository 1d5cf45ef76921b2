/** The rates at which connections, channels and queues are created and closed. */
import { html } from '../core/dom.js';
import { rate } from '../core/format.js';
import { may } from '../core/session.js';
import { Chart } from './chart.js';
import { Fold } from './parts.js';
import { speed } from './rates.js';

/** @type {[title: string, curves: [key: string, label: string][]][]} */
const churn = [
  ['Connection operations', [['connection_created', 'Created'], ['connection_closed', 'Closed']]],
  ['Channel operations', [['channel_created', 'Created'], ['channel_closed', 'Closed']]],
  ['Queue operations', [['queue_declared', 'Declared'], ['queue_created', 'Created'], ['queue_deleted', 'Deleted']]],
];

/** @param {{rates: Record<string, any>}} props the API's churn_rates; nodes have the same keys */
export function Churn({ rates }) {
  if (!may.monitor()) return null; // the broker counts churn over all virtual hosts, and sends zeros to other users
  return html`
    <${Fold} id="churn" title="Churn" open=${false}>
      <p class="muted">
        How often connections, channels and queues are created and closed. Steady churn of hundreds per second suggests a client that connects for each message.
      </p>
      <div class="grid three">${churn.map(([title, keys]) => html`
        <${Chart} key=${title} id=${`churn.${title}`} title=${title} format=${rate} series=${keys.map(([k, label]) => speed(rates, k, label))} />`)}</div>
    <//>`;
}
