/** The form that declares a queue. */
import { html, useState } from '../core/dom.js';
import { at, declare, put } from '../core/api.js';
import { refresh } from '../core/poll.js';
import { go, queueHref, exchangeHref } from '../core/router.js';
import { argumentsFor } from '../domain/keys.js';
import { Form, Field, Select, Radios, useForm } from '../ui/forms.js';
import { ArgumentsEditor, toObject } from '../ui/arguments.js';
import { Dialog, say } from '../ui/dialog.js';
import { useVhosts, useNodes, useKeyTable } from '../ui/choices.js';

const kinds = [
  ['classic', 'Classic', 'For most workloads. Mirrored if a policy says so.'],
  ['quorum', 'Quorum', 'Durable, replicated in a cluster, counts deliveries.'],
  ['stream', 'Stream', 'A log, replicated in a cluster. Consumers replay it from any offset.'],
];
const durabilities = [['true', 'Durable: survives a restart'], ['false', 'Transient']];
const deletions = [['false', 'No'], ['true', 'Yes: with its last consumer']];

/** @param {{vhost: string, done: Function}} props */
export function AddQueue({ vhost, done }) {
  const [f, on] = useForm({ vhost: vhost || '', name: '', kind: 'classic', durable: 'true', auto_delete: 'false', node: '', partitions: '' });
  const [rows, setRows] = useState([]);
  const vhosts = useVhosts((list) => { if (!f.vhost) on('vhost')(list.includes('/') ? '/' : list[0]); });
  const nodes = useNodes();
  const table = useKeyTable();
  const classic = f.kind === 'classic';
  const partitioned = f.kind === 'stream' && f.partitions !== '';
  const created = (isNew, what, page) => {
    done(true);
    if (isNew) say(`${what} “${f.name}” created`);
    else say(`${what} “${f.name}” exists already`, 'Nothing has been changed.');
    refresh();
    go(page);
  };
  const send = async () => {
    const body = { durable: !classic || f.durable === 'true', auto_delete: classic && f.auto_delete === 'true', arguments: toObject(rows) };
    if (partitioned) {
      await put(at('stream', 'super-streams', f.vhost, f.name), { partitions: Number(f.partitions), arguments: body.arguments });
      created(true, 'Super stream', exchangeHref(f.vhost, f.name)); // the broker refuses one that exists
      return;
    }
    body.arguments['x-queue-type'] = f.kind; // also for classic, which may not be the default
    if (f.node) body.node = f.node;
    created(await declare(at('queues', f.vhost, f.name), body), 'Queue', queueHref(f.vhost, f.name));
  };
  return html`
    <${Dialog} title="Add a queue" wide done=${done}>
      <${Form} send=${send} button="Add queue" disabled=${!f.vhost}>
        <${Select} label="Virtual host" value=${f.vhost} set=${on('vhost')} options=${vhosts} />
        <${Field} label="Name" value=${f.name} set=${on('name')} required autofocus />
        <${Radios} label="Type" value=${f.kind} set=${on('kind')} options=${kinds} cards />
        ${classic && html`
          <${Select} label="Durability" value=${f.durable} set=${on('durable')} options=${durabilities} />
          <${Select} label="Auto delete" value=${f.auto_delete} set=${on('auto_delete')} options=${deletions} />`}
        ${f.kind === 'stream' && html`
          <${Field} label="Partitions" type="number" min="1" value=${f.partitions} set=${on('partitions')}
            hint="With a number, this creates a super stream: an exchange with that many streams." />`}
        ${nodes.length > 1 && !partitioned && html`<${Select} label="Node" value=${f.node} set=${on('node')} options=${[['', 'Chosen by the cluster'], ...nodes]} />`}
        <${ArgumentsEditor} label="Arguments" rows=${rows} set=${setRows} offers=${argumentsFor(table, f.kind)} />
      <//>
    <//>`;
}
