/** A node's state in a word. Without a majority no node is declared down, so a missing node is silent or waiting. */
import { html } from '../core/dom.js';
import { State } from './parts.js';
import { useFindings } from './findings.js';

/** @param {string} name @returns {'silent'|'waiting'|'down'} why a node is not running */
export function useAbsence(name) {
  const member = useFindings().cluster.data?.nodes.find((n) => n.name === name);
  return (member?.silent && 'silent') || (member?.waiting && 'waiting') || 'down';
}

/** @param {{node: {name: string, running?: boolean, being_drained?: boolean}}} props */
export function NodeState({ node: n }) {
  const absence = useAbsence(n.name);
  if (n.running !== false) return html`<${State} state=${n.being_drained ? 'draining' : 'running'} />`;
  const word = { silent: 'does not answer', waiting: 'waits for a majority', down: 'down' }[absence];
  return html`<span class="state bad"><i aria-hidden="true"></i>${word}</span>`;
}
