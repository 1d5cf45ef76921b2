/** Mirror this queue: the button, and the dialog with the policy that the broker proposes. */
import { html, useState } from '../core/dom.js';
import { at, get } from '../core/api.js';
import { may } from '../core/session.js';
import { mirroringText } from '../domain/mirroring.js';
import { Facts, Note } from '../ui/parts.js';
import { Form } from '../ui/forms.js';
import { Dialog, ask, attempt, useOneAtATime } from '../ui/dialog.js';
import { useNodes } from '../ui/choices.js';
import { useFindings, useNoMajority } from '../ui/findings.js';
import { useScope } from '../ui/shell.js';
import { Objects } from '../ui/change-preview.js';
import { savePolicy, settingOf } from './policy-actions.js';

const proposalFor = (q) => get(at('preview', 'queues', q.vhost, q.name, 'mirroring'));

/** Shows the policy that would mirror a queue, and saves it if the user agrees. @param {{vhost: string, name: string}} q */
export const offerMirroring = (q) => attempt(async () => {
  await ask(MirrorDialog, { queue: q, first: await proposalFor(q) });
});

/**
 * Says that a classic queue has no replicas, and offers to add them if there are nodes for them.
 * @param {{queue: {vhost: string, name: string} & Record<string, any>}} props
 */
export function NotMirrored({ queue: q }) {
  const { clustered } = useScope();
  const members = useFindings().cluster.data?.nodes.length ?? 0; // unlike clustered, this counts the nodes that are down
  const noMajority = useNoMajority();
  const begin = useOneAtATime(() => offerMirroring(q));
  const waitsForNodes = !clustered && q.effective_policy_definition?.['ha-mode'];
  if (!clustered && members < 2) return null;
  if (q.type !== 'classic' || q.exclusive || q.copies || waitsForNodes || !may.makePolicies()) return null;
  const button = !noMajority && html`<button type="button" class="btn" onClick=${begin}>Mirror this queue</button>`;
  return html`
    <${Note} title="This queue has no replica on another node" action=${button}>
      While ${q.node} is down, the queue is ${q.durable ? 'unavailable' : 'gone'}.
    <//>`;
}

function MirrorDialog({ queue: q, first, done }) {
  const [{ action, text, policy }, setProposal] = useState(first);
  const nodes = useNodes();
  const send = async () => {
    const fresh = await proposalFor(q); // a proposal copies the keys of the queue's policy, which may have changed
    if (JSON.stringify(fresh.policy) !== JSON.stringify(policy)) {
      setProposal(fresh);
      throw Object.assign(new Error('The policies have changed meanwhile'), { advice: 'Nothing has been saved. This is the new proposal.' });
    }
    if (await savePolicy('policies', policy)) done(true);
  };
  return html`
    <${Dialog} title=${`Mirror “${q.name}”`} done=${done}>
      <${Form} send=${send} button=${action === 'change' ? 'Change policy' : 'Create policy'} cols=${false}
        extra=${html`<button type="button" class="btn" onClick=${() => done(false)}>Cancel</button>`}>
        <p>${text}</p>
        ${q.unavailable && html`
          <${Note} tone="warn" title="This does not bring the queue back">
            Only ${q.node} had its messages. The new replicas stay empty, and the queue stays down, unless that node returns or an administrator force-promotes an empty replica.
          <//>`}
        <${Facts} items=${[['Name', policy.name], ['Pattern', html`<code class="break">${policy.pattern}</code>`], ['Priority', String(policy.priority)]]} />
        <p>${mirroringText('exactly', policy.definition['ha-params'], [], nodes)}</p>
        <${Objects} change=${settingOf('policies', policy)} />
      <//>
    <//>`;
}
