/** Resets the statistics. Every node keeps the charts of the whole cluster, so a reset of one node would mislead. */
import { del } from '../core/deletion.js';
import { refresh } from '../core/poll.js';
import { confirm } from './dialog.js';

/** Asks for confirmation, then resets the statistics of all nodes. @returns {Promise<*>} */
export const reset = () => confirm({
  title: 'Reset the statistics of all nodes?', action: 'Reset statistics',
  text: 'Messages are not affected. Rates and charts start afresh.', lost: ['the history of the charts'],
  run: () => del('/reset'), next: refresh,
});
