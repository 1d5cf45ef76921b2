/** The buttons of the findings that one action ends. */
import { html } from '../core/dom.js';
import { may } from '../core/session.js';
import { useOneAtATime } from '../ui/dialog.js';
import { pause } from './queue-actions.js';
import { offerMirroring } from './queue-mirror.js';

// By the kind of finding. A finding about a queue has the queue's vhost and name, which is all that the actions need.
const remedies = {
  paused: { label: 'Resume', isAllowed: () => may.operate(), run: (queue) => pause(queue, false) },
  not_mirrored: { label: 'Mirror', isAllowed: () => may.makePolicies(), run: offerMirroring },
};

/** @param {{finding: Record<string, any>}} props */
export function Remedy({ finding }) {
  const remedy = remedies[finding.kind];
  const run = useOneAtATime(() => remedy.run(finding));
  return remedy?.isAllowed() && html`
    <button type="button" class="btn primary small" aria-label=${`${remedy.label} ${finding.name}`} onClick=${run}>
      ${remedy.label}
    </button>`;
}
