/** Drain, revive, leave, remove and rebalance. Each first shows the node's preview of its effects. */
import { html, useState } from '../core/dom.js';
import { at, post, query } from '../core/api.js';
import { del } from '../core/deletion.js';
import { usePoll, refresh } from '../core/poll.js';
import { go, href } from '../core/router.js';
import { Loaded, Note } from '../ui/parts.js';
import { Form, Field, Tick } from '../ui/forms.js';
import { Dialog, ask, say } from '../ui/dialog.js';
import { Menu } from '../ui/menu.js';
import { useNoMajority } from '../ui/findings.js';
import { Preview } from './node-preview.js';

const pace = { pace: 2000 };

// Operation is the dialog of every action. word, if it returns one for the preview, must be typed to confirm.
function Operation({ title, text, path, button, danger, harmless, word, run, said, children, done }) {
  const poll = usePoll(path, pace);
  const [typed, setTyped] = useState('');
  const wanted = poll.data && word?.(poll.data);
  const send = async () => {
    await run(poll.data);
    done(true);
    say(said);
    refresh();
  };
  return html`
    <${Dialog} title=${title} wide done=${done}>
      <${Form} send=${send} button=${button} danger=${danger} cols=${false} disabled=${!poll.data || poll.loading || (wanted && typed !== wanted)}
        extra=${html`<button type="button" class="btn" onClick=${() => done(false)}>Cancel</button>`}>
        <p class="muted">${text}</p>
        <${Loaded} poll=${poll}>${(preview) => html`${children?.(preview)}<${Preview} preview=${preview} harmless=${harmless} />`}<//>
        ${wanted && html`<${Field} label=${`Type “${wanted}” to confirm`} value=${typed} set=${setTyped} />`}
      <//>
    <//>`;
}

const previewOf = (node, action, more) => at('nodes', node, 'preview') + query({ action, ...more });
const act = (node, action, more) => post(at('nodes', node, 'actions'), { action, ...more });

const Stopping = ({ preview: p }) => html`
  ${p.loses_majority && html`
    <${Note} tone="bad" title="The cluster loses its majority when this node stops">
      Nothing can then be declared, deleted or failed over. The list below is the worst case, in which no queue manages to drop this node’s replica in time.${' '}
      Start the nodes that are down first.
    <//>`}
  ${holdsRetained(p) && html`
    <${Note} tone="warn" title="The node holds retained messages or MQTT sessions">No other node has them all yet.<//>`}
  ${p.holds_delayed_messages && html`
    <${Note} tone="warn" title="The node holds delayed messages">No other node has them, so they are not delivered while it is stopped.<//>`}`;

const holdsRetained = (p) => Boolean(p.holds_alone?.includes('retained messages'));

function Drain({ node, done }) {
  const [move, setMove] = useState(false);
  const more = { move_queues: move || undefined };
  return html`
    <${Operation} title=${`Drain ${node}`} button="Drain node" said=${`${node} is draining`} done=${done}
      text="Other nodes take over its leaders, and it gets no new queues. Its clients stay connected until you stop it. The preview includes that stop."
      harmless="No queue is interrupted when the node stops" path=${previewOf(node, 'drain', more)} run=${() => act(node, 'drain', more)}>
      ${(p) => html`
        <${Stopping} preview=${p} />
        ${(move || p.queues.some((q) => q.reason === 'no_replicas')) && html`
          <${Tick} label="Move the queues without replicas to other nodes" value=${move} set=${setMove} />`}`}
    <//>`;
}

const Revive = ({ node, done }) => html`
  <${Operation} title=${`Revive ${node}`} button="Revive node" said=${`${node} is back in service`} done=${done}
    text="The node gets new clients, queues and replicas again. Leaders return to it only with a rebalance."
    harmless="No queue is interrupted" path=${previewOf(node, 'revive')} run=${() => act(node, 'revive')} />`;

const Leave = ({ node, done }) => html`
  <${Operation} title=${`Move all replicas off ${node}`} button="Start moving" said=${`${node} is being removed`} done=${done}
    text="This prepares the node's removal. Once it has no replicas left to hand over, stop it and remove it here. The preview includes that stop."
    harmless="No queue is interrupted when the node stops" path=${previewOf(node, 'leave')} run=${() => act(node, 'leave')}>
    ${(p) => html`<${Stopping} preview=${p} />`}
  <//>`;

const losesData = (p) => p.counts.deleted > 0 || p.holds_delayed_messages || holdsRetained(p);

function Remove({ node, done }) {
  const run = async (p) => {
    await del(at('nodes', node) + query({ queues: losesData(p) || undefined }), { parts: [at('nodes', node)] });
    go(href(['cluster']));
  };
  return html`
    <${Operation} title=${`Remove ${node} from the cluster`} button="Remove node" danger said=${`${node} removed`} done=${done}
      text="The cluster stops waiting for this node. If it is started again, it rejoins. It stays out only if it was told to leave and its removal loses no data."
      harmless="No message is lost" path=${previewOf(node, 'remove')} word=${(p) => losesData(p) && node} run=${run}>
      ${(p) => html`
        ${p.counts.deleted > 0 && html`
          <${Note} tone="warn" title="Promote the queues first">
            The removal also deletes their replicas on running nodes. To keep a queue, choose Force promote on its page.${' '}
            A queue without replicas can only be brought back empty, with “amqpd queue promote QUEUE NODE”.
          <//>`}
        ${p.holds_delayed_messages && html`<${Note} tone="bad" title="Its delayed messages are lost">No other node has them.<//>`}
        ${holdsRetained(p) && html`<${Note} tone="bad" title="Retained messages or MQTT sessions are lost">No other node has them all.<//>`}`}
    <//>`;
}

const Rebalance = ({ done }) => html`
  <${Operation} title="Rebalance the queues" button="Start rebalance" said="Rebalance started" done=${done}
    text="Spreads replicas and leaders evenly over the running nodes, in the background."
    harmless="No queue is interrupted" path="/rebalance/queues/preview" run=${() => post('/rebalance/queues')} />`;

/** The button that rebalances all queues. */
export const RebalanceButton = () => !useNoMajority() && html`<button type="button" class="btn" onClick=${() => ask(Rebalance)}>Rebalance</button>`;

/** The actions that a node's state allows. @param {{node: Record<string, any>, small?: boolean}} props node from GET /cluster */
export function NodeActions({ node: n, small }) {
  if (useNoMajority()) return null; // every action changes the cluster's definitions
  const open = (dialog) => () => ask(dialog, { node: n.name });
  const items = [
    n.running && !n.leaving && { label: 'Drain', hint: 'Prepare a restart', run: open(Drain) },
    (n.draining || n.leaving) && { label: 'Revive', hint: 'Put it back into service', run: open(Revive) },
    n.running && !n.leaving && { label: 'Leave', hint: 'Prepare its removal', run: open(Leave) },
    !n.running && { label: 'Remove', hint: 'Remove it from the cluster', danger: true, run: open(Remove) },
  ];
  return html`<${Menu} label=${`Actions: ${n.name}`} items=${items} small=${small} />`;
}
