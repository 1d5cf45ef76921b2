/** A queue's state in a word. A queue that has a problem is shown by its worst one. */
import { html } from '../core/dom.js';
import { State } from './parts.js';
import { toneOf, unmuted } from './findings.js';

/** @param {{queue: Record<string, any>}} props */
export function QueueState({ queue }) {
  const worst = unmuted(queue.findings).find((f) => f.severity !== 'info');
  if (!worst) return html`<${State} object=${queue} />`;
  const word = worst.kind === 'replicas_behind' && queue.state === 'syncing' ? 'syncing' : worst.label;
  return html`<span class=${`state ${toneOf(worst)}`} title=${`${worst.summary}. ${worst.advice}`}><i aria-hidden="true"></i>${word}</span>`;
}
