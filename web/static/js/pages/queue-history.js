/** What the bin keeps of the messages that have left a queue. */
import { html } from '../core/dom.js';
import { plural, time } from '../core/format.js';
import { fatesOf, lacksOf, searchHref } from '../domain/bin.js';
import { Card } from '../ui/parts.js';
import { useBin } from '../ui/bin.js';

/** @param {{queue: Record<string, any>}} props */
export function QueueHistory({ queue: q }) {
  const bin = useBin({ vhost: q.vhost, queue: q.name }, true).data;
  const history = bin?.removals.find((r) => r.reason === 'history' && r.kind !== 'exchange' && !r.vhost_replaced);
  if (!history) return null;
  const sentences = [
    history.messages > 0 && `The bin has ${plural(history.messages, 'message')}: ${fatesOf(history)}.`,
    !history.not_kept && `The history reaches back to ${time(history.complete_since)}.`,
    ...lacksOf(history),
    bin.missing && `There was no answer from ${bin.missing}, which may have more.`,
    q.effective_policy_definition?.['bin-keeps'] === 'all'
      ? 'It has acknowledged messages only from the time when bin-keeps=all was set.'
      : 'Acknowledged messages are kept only with the policy key bin-keeps=all.',
  ];
  return html`
    <${Card} title="History" actions=${html`<a class="btn small" href=${searchHref(history)}>Search the history</a>`}>
      <p>${sentences.filter(Boolean).join(' ')}</p>
    <//>`;
}
