/** Scans queues for problems, page by page, fetching only the columns that the rules need. */
import { get, at, query } from '../core/api.js';
import { problems, columnsNeeded } from './problems.js';

const pageSize = 500;

/** How many pages of the longest queues the Health page scans: 10,000 queues. */
export const thorough = 20;

/**
 * @typedef {object} Survey
 * @property {{queue: object, problem: object}[]} found the worst first
 * @property {number} seen how many queues were scanned
 * @property {number} total how many there are
 */

// worst sorts findings by urgency, then by queue length and name.
const worst = (found) => [...found].sort((a, b) => b.problem.weight - a.problem.weight || (b.queue.messages || 0) - (a.queue.messages || 0)
  || a.queue.name.localeCompare(b.queue.name));

/**
 * Finds queue problems in one virtual host or in all. It scans the longest queues until it reaches empty
 * ones, which rarely have problems, and then those that lose messages, would lose them or are down.
 * @param {string} vhost '' is all
 * @param {number} pages the maximum number of pages to scan
 * @param {AbortSignal} signal
 * @param {(survey: Survey) => void} [onPage] receives the results so far
 * @returns {Promise<Survey>}
 */
export async function survey(vhost, pages, signal, onPage = () => {}) {
  const path = vhost ? at('queues', vhost) : '/queues';
  const known = new Map();
  let state = { found: [], seen: 0, total: 0 };
  const look = async (params) => {
    const answer = await get(path + query({ page_size: pageSize, columns: columnsNeeded, ...params }), { signal });
    for (const queue of answer.items) known.set(`${queue.vhost} ${queue.name}`, queue);
    const found = worst([...known.values()].flatMap((queue) => problems(queue).map((problem) => ({ queue, problem }))));
    state = { found, seen: known.size, total: answer.total_count };
    onPage(state);
    return answer;
  };
  for (let page = 1; page <= pages; page++) {
    const { items, page_count: last } = await look({ page, sort: 'messages', sort_reverse: true });
    if (page >= last) return state;
    if (!items.at(-1)?.messages) break;
  }
  await look({ page: 1, page_size: 100, sort: 'recent_loss_percent', sort_reverse: true });
  await look({ page: 1, page_size: 100, sort: 'dead_letter_exchange_missing', sort_reverse: true });
  await look({ page: 1, sort: 'state' }); // crashed, down, minority and paused come first
  return state;
}
