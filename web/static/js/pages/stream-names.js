/** The stored offsets and named producers of a stream, and their deletion. */
import { html } from '../core/dom.js';
import { at, request } from '../core/api.js';
import { may } from '../core/session.js';
import { refresh } from '../core/poll.js';
import { count, plural } from '../core/format.js';
import { Empty } from '../ui/parts.js';
import { ServerList } from '../ui/list.js';
import { Field, Form, Radios, Tick, useForm } from '../ui/forms.js';
import { Dialog, ask, confirm, say } from '../ui/dialog.js';

const consequences = {
  offset: 'A consumer that returns starts like a new one, so it may skip or repeat messages.',
  producer: 'Messages that a producer repeats are stored again.',
};

/** @param {string} path @param {Record<string,string>} selection */
async function remove(path, selection) {
  const { deleted, in_use: kept } = await request('DELETE', `${path}?${new URLSearchParams(selection)}`);
  say(`${plural(deleted, selection.type)} deleted`, kept > 0 ? `${plural(kept, 'offset')} kept for groups with members` : undefined);
  refresh();
}

const removeOne = (path, { type, name }) => confirm({
  title: `Delete the ${type} “${name}”?`, text: consequences[type], action: `Delete ${type}`, run: () => remove(path, { type, name }),
});

const types = [['offset', 'Stored offsets', consequences.offset], ['producer', 'Named producers', consequences.producer]];

function RemoveMany({ path, done }) {
  const [f, on] = useForm({ type: 'offset', prefix: '', expired: true });
  const send = async () => {
    await remove(path, f);
    done(true);
  };
  return html`
    <${Dialog} title="Delete several names" wide done=${done}>
      <${Form} send=${send} button="Delete names" danger>
        <${Radios} label="Type" value=${f.type} set=${on('type')} options=${types} cards />
        <${Field} label="Name begins with" value=${f.prefix} set=${on('prefix')} required=${!f.expired} wide />
        <${Tick} label="Only those that retention has passed" value=${f.expired} set=${on('expired')} />
      <//>
    <//>`;
}

const columns = (path) => [
  { id: 'name', label: 'Name', sort: 'name', fixed: true, cell: (n) => html`<span class="strong clip" title=${n.name}>${n.name}</span>` },
  { id: 'type', label: 'Type', sort: 'type', on: true, cell: (n) => n.type },
  { id: 'value', label: 'Offset or sequence', sort: 'value', on: true, num: true, cell: (n) => (n.value < 0 ? '–' : count(n.value)) },
  { id: 'expired', label: 'Position', sort: 'expired', on: true, cell: (n) => (n.expired ? 'passed by retention' : 'in the stream') },
  may.operate() && {
    id: 'delete', label: '', act: true, fixed: true,
    cell: (n) => (n.in_use ? html`<span class="muted">has members</span>` : html`
      <button type="button" class="btn small" aria-label=${`Delete ${n.type} ${n.name}`} onClick=${() => removeOne(path, n)}>Delete</button>`),
  },
].filter(Boolean);

const noNames = html`<${Empty} icon="user" title="No names">No consumer has stored an offset, and no named producer has published.<//>`;

/** The paged list. @param {{queue: Record<string, any>}} props */
export function Names({ queue: q }) {
  const path = at('stream', q.vhost, q.name, 'names');
  const tools = may.operate() && html`<button type="button" class="btn small" onClick=${() => ask(RemoveMany, { path })}>Delete several</button>`;
  return html`
    <${ServerList} id="stream.names" noun="names" path=${path} columns=${columns(path)} keyOf=${(n) => `${n.type} ${n.name}`}
      empty=${noNames} tools=${tools} stacks />`;
}
