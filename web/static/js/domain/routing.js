/** Puts the broker's answer to “where would this message go?” into words. */
import { count } from '../core/format.js';

/**
 * @typedef {object} Path where a message would go
 * @property {Set<string>} exchanges @property {Set<string>} queues
 * @property {Set<string>} unrouted the exchanges that pass it to their alternate exchange
 * @property {Map<string,string>} reasons why it goes from an exchange to a destination, by hopID
 * @property {string[]} steps a line for each hop
 * @property {boolean} random whether an exchange on the way picks its destination at random
 */

/** Identifies the bindings between two objects. @param {string} source @param {{destination: string, destination_type: string}} to */
export const hopID = (source, to) => JSON.stringify([source, to.destination_type, to.destination]);

const reasons = {
  direct: 'the key is the same', fanout: 'a fanout exchange routes to every binding', headers: 'the headers match',
  'x-recent-history': 'it routes to every binding', 'x-jms-topic': 'the selector matches',
  'x-consistent-hash': 'the hash picks it', 'x-modulus-hash': 'the hash picks it',
};

function reason(step, match) {
  if (step.random) return 'one of the bindings is picked at random';
  if (step.type === 'topic') return `“${match.pattern ?? ''}” matches the key`;
  return reasons[step.type] ?? 'a binding matches';
}

function withoutMatch(step) {
  if (step.alternate) return `${step.exchange} → ${step.alternate}: nothing matched, so the alternate exchange gets it`;
  return `${step.exchange}: no binding matches${step.type === 'headers' ? ' the headers' : ''}`;
}

/** @param {{steps: Record<string, any>[]}} answer of the broker's preview @returns {Path} */
export function pathOf(answer) {
  /** @type {Path} */
  const path = {
    exchanges: new Set(), queues: new Set(), unrouted: new Set(), reasons: new Map(), steps: [], random: answer.steps.some((s) => s.random),
  };
  for (const step of answer.steps) {
    path.exchanges.add(step.exchange);
    if (step.alternate) path.unrouted.add(step.exchange);
    if (step.delay > 0) path.steps.push(`${step.exchange}: the message waits for ${count(step.delay)} ms`);
    if (step.matches.length === 0) path.steps.push(withoutMatch(step));
    for (const match of step.matches) {
      const why = reason(step, match);
      path.reasons.set(hopID(step.exchange, match), why);
      path.steps.push(`${step.exchange} → ${match.destination}: ${why}`);
      if (match.destination_type === 'queue') path.queues.add(match.destination);
    }
  }
  return path;
}
