/** Resets the statistics of one node or of all. */
import { del } from '../core/deletion.js';
import { refresh } from '../core/poll.js';
import { confirm } from './dialog.js';

/** Asks for confirmation, then resets. @param {string} path the reset endpoint @param {string} what the nodes, as shown to the user */
export const reset = (path, what) => confirm({
  title: `Reset the statistics of ${what}?`, action: 'Reset statistics',
  text: 'Messages are not affected. Rates and charts start afresh.', lost: ['the history of the charts'],
  run: () => del(path), next: refresh,
});
