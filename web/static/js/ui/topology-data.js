/**
 * Fetches the exchanges, bindings and queues for the topology diagram: everything in a small virtual host,
 * and only the selected exchange's destinations in a large one.
 */
import { at, get, query } from '../core/api.js';
import { usePoll } from '../core/poll.js';

const small = 1000; // virtual hosts with up to this many queues are fetched in full
const maxExchanges = 500; // one API page
const maxSteps = 30; // exchanges followed from the selected one
const rest = 20; // the pause between two fetches, as a multiple of the time that one takes
const queueColumns = 'name,messages_ready,arguments,effective_policy_definition';
const exchangeColumns = 'name,type,arguments,policy';
const bindingColumns = query({ columns: 'source,destination,destination_type,routing_key' });

/**
 * @typedef {object} TopologyData
 * @property {string} vhost
 * @property {Record<string, any>[]} exchanges the first 500, each with the name of its alternate exchange, if any
 * @property {Record<string, any>[]} bindings except those of the default exchange
 * @property {Record<string, any>[]} queues the first ones
 * @property {number} total how many queues there are
 * @property {boolean} asks whether an exchange has to be chosen before anything is fetched
 */

const pause = () => new Promise((resolve) => { setTimeout(resolve); });
const first = (kind, vhost, size, columns, signal) => get(at(kind, vhost) + query({ page: 1, page_size: size, columns }), { signal });

// walk fetches the bindings of some exchanges, and of the exchanges that those are bound to.
async function walk(vhost, starts, signal) {
  const seen = new Set();
  const bindings = [];
  const todo = [...starts];
  while (todo.length > 0 && seen.size < maxSteps) {
    const name = todo.shift();
    if (!name || seen.has(name)) continue;
    seen.add(name);
    for (const b of await get(at('exchanges', vhost, name, 'bindings', 'source') + bindingColumns, { signal })) {
      bindings.push(b);
      if (b.destination_type === 'exchange') todo.push(b.destination);
    }
  }
  return bindings;
}

// addAlternates gives each exchange the name of its alternate exchange. An argument wins over a policy.
async function addAlternates(vhost, exchanges, signal) {
  const key = 'alternate-exchange';
  const policies = exchanges.some((x) => x.policy) ? await get(at('policies', vhost), { signal }) : [];
  for (const x of exchanges) x.alternate = x.arguments?.[key] ?? policies.find((p) => p.name === x.policy)?.definition[key];
}

async function fetchTopology(vhost, starts, boxes, signal) {
  const [start] = starts;
  const [queues, page] = await Promise.all([
    first('queues', vhost, boxes, queueColumns, signal),
    first('exchanges', vhost, maxExchanges, exchangeColumns, signal),
  ]);
  const exchanges = page.items;
  if (start && !exchanges.some((x) => x.name === start)) {
    exchanges.push(await get(at('exchanges', vhost, start) + query({ columns: exchangeColumns }), { signal }));
  }
  await addAlternates(vhost, exchanges, signal);
  const total = queues.total_count;
  const large = total > small;
  let bindings = [];
  if (!large) bindings = (await get(at('bindings', vhost) + bindingColumns, { signal })).filter((b) => b.source !== '');
  else if (start) bindings = await walk(vhost, starts, signal);
  await pause(); // yield between fetching and drawing, so that key presses are handled
  signal.throwIfAborted();
  return { vhost, exchanges, bindings, queues: large ? [] : queues.items, total, asks: large && !start };
}

/**
 * @param {string} vhost
 * @param {string[]} starts the chosen exchange, if any, and then the alternate exchanges on the message's way, to which no binding leads
 * @param {number} boxes how many queues fit in the diagram
 * @returns {{graph: TopologyData|null, error: Error|null}} the previous graph stays until the next has loaded
 */
export function useTopology(vhost, starts, boxes) {
  const id = vhost ? at('bindings', vhost) + query({ from: JSON.stringify(starts) }) : null;
  const { data, error } = usePoll(id, { rest, load: (signal) => fetchTopology(vhost, starts, boxes, signal) });
  return { graph: data?.vhost === vhost ? data : null, error };
}
