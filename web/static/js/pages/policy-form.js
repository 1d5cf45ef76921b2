/** The policy form: pattern, mirroring options, other keys, and a preview of the changes. */
import { html, useState } from '../core/dom.js';
import { at, put } from '../core/api.js';
import { usePoll } from '../core/poll.js';
import { href, go } from '../core/router.js';
import { policyKeys } from '../domain/keys.js';
import { mirroringText } from '../domain/mirroring.js';
import { Form, Field, Select, Radios, Tick } from '../ui/forms.js';
import { Conflict, useEdit } from '../ui/edit.js';
import { ArgumentsEditor, toObject, toRows } from '../ui/arguments.js';
import { Note } from '../ui/parts.js';
import { useNodes, useKeyTable } from '../ui/choices.js';
import { PolicyPreview } from './policy-preview.js';
import { savePolicy } from './policy-actions.js';

const modes = [
  ['none', 'none', 'Not replicated'],
  ['all', 'all nodes', 'A replica on every node'],
  ['exactly', 'exactly N nodes', 'A fixed number of replicas'],
  ['nodes', 'these nodes', 'Replicas on the nodes you choose'],
];
const targets = [['all', 'Exchanges and queues'], ['exchanges', 'Exchanges'], ['queues', 'Queues'],
  ['classic_queues', 'Classic queues'], ['quorum_queues', 'Quorum queues'], ['streams', 'Streams']];

// fields returns the form's values for an existing or a new policy.
function fields(policy, operator) {
  const d = policy?.definition || {};
  return {
    pattern: policy?.pattern || '',
    applyTo: policy?.['apply-to'] || (operator ? 'queues' : 'all'),
    priority: String(policy?.priority ?? 0),
    mode: d['ha-mode'] || 'none',
    copies: d['ha-mode'] === 'exactly' ? String(d['ha-params']) : '3',
    nodes: d['ha-mode'] === 'nodes' ? [].concat(d['ha-params']) : [],
    rows: toRows(withoutMirroring(d)),
  };
}

const withoutMirroring = (keys = {}) => Object.fromEntries(Object.entries(keys).filter(([k]) => k !== 'ha-mode' && k !== 'ha-params'));

// inOrderOf sorts the rows of a definition from the broker as the user had typed them. New keys come last.
function inOrderOf(typed, rows) {
  const names = [...typed, ...rows].map((row) => row.name.trim());
  return rows.toSorted((a, b) => names.indexOf(a.name) - names.indexOf(b.name));
}

// definition converts the form to the API's policy definition.
function definition(f, rows) {
  const d = toObject(rows);
  if (d['ha-min-in-sync'] !== undefined && /^\d+$/.test(d['ha-min-in-sync'])) d['ha-min-in-sync'] = Number(d['ha-min-in-sync']);
  if (f.mode !== 'none') d['ha-mode'] = f.mode;
  if (f.mode === 'exactly') d['ha-params'] = Number(f.copies);
  if (f.mode === 'nodes') d['ha-params'] = f.nodes;
  return d;
}

// tryDefinition is for the preview, and returns null while the form is half filled in.
function tryDefinition(f, rows) {
  if ((f.mode === 'nodes' && f.nodes.length === 0) || (f.mode === 'exactly' && f.copies === '')) return null;
  try {
    return definition(f, rows);
  } catch {
    return null;
  }
}

/**
 * @param {{policy: Record<string, any>|null, operator: boolean, all: Record<string, any>[], vhosts: string[], vhost: string}} props
 * policy is the one being edited; all lists every existing policy
 */
export function PolicyForm({ policy, operator, all, vhosts, vhost }) {
  const path = operator ? 'operator-policies' : 'policies';
  const [id, setID] = useState({ vhost: policy?.vhost || vhost || (vhosts.includes('/') ? '/' : vhosts[0]), name: policy?.name || '' });
  const poll = usePoll(`${at(path, id.vhost)}?version=true`);
  const known = !poll.loading;
  const present = poll.data?.find((p) => p.vhost === id.vhost && p.name === id.name);
  const edit = useEdit(known ? id : undefined, present, (p) => fields(p ?? policy, operator));
  const { on, values: { rows } } = edit;
  const f = { ...edit.values, ...id };
  const table = useKeyTable();
  const replaces = present && (id.name !== policy?.name || id.vhost !== policy.vhost);
  let fault = '';
  if (replaces) fault = 'A policy with this name exists and will be replaced';
  else if (policy && f.name !== policy.name) fault = 'A different name creates a second policy';
  const offers = policyKeys(table, operator).filter((k) => !/^ha-(mode|params)$/.test(k.name) && (f.mode !== 'none' || k.group !== 'Mirroring'));
  const draftWith = (d) => ({ vhost: f.vhost, name: f.name, pattern: f.pattern, 'apply-to': f.applyTo, priority: Number(f.priority) || 0, definition: d });
  const adopt = (fixed) => {
    const values = fields(fixed, operator);
    setID({ vhost: fixed.vhost, name: fixed.name });
    edit.set({ ...values, rows: inOrderOf(rows, values.rows) });
  };
  const store = (change) => (change.path === at(path, f.vhost, f.name) ? edit.save : put)(change.path, change.body);
  const send = async () => {
    const d = definition(f, rows);
    if (Object.keys(d).length === 0) {
      const advice = operator ? 'Add at least one key.' : 'Choose a mirroring mode or add at least one key.';
      throw Object.assign(new Error('The policy does nothing yet'), { advice, reason: '' });
    }
    if (!await savePolicy(path, draftWith(d), { adopt, store })) return;
    if (!policy) {
      setID({ ...id, name: '' });
      edit.restart();
    } else if (f.name !== policy.name || f.vhost !== policy.vhost) {
      document.getElementById('page-title').focus(); // the new policy's form replaces this one
      go(href([path], { vhost: f.vhost, edit: f.name }));
    }
  };
  return html`
    <div class="split">
      <${Form} send=${send} button="Save policy" label=${policy ? `Edit ${policy.name}` : 'Add a policy'} disabled=${!known}>
        <${Select} label="Virtual host" value=${f.vhost} set=${(chosen) => setID({ ...id, vhost: chosen })} options=${vhosts} />
        <${Field} label="Name" value=${f.name} set=${(name) => setID({ ...id, name })} required fault=${fault} />
        <${Field} label="Pattern" value=${f.pattern} set=${on('pattern')} required placeholder="^orders\\."
          hint="A regular expression. ^ matches the start of a name." />
        <${Select} label="Apply to" value=${f.applyTo} set=${on('applyTo')} options=${operator ? targets.filter(([v]) => v.endsWith('queues')) : targets} />
        <${Field} label="Priority" type="number" value=${f.priority} set=${on('priority')}
          hint="Only the matching policy with the highest priority applies. In a tie, the name that sorts last wins." />
        ${!operator && html`<${Mirroring} f=${f} on=${on} />`}
        <${ArgumentsEditor} label=${operator ? 'Definition' : 'Other settings'} rows=${rows} set=${on('rows')} offers=${offers} />
        <${Conflict} edit=${edit} />
      <//>
      <${PolicyPreview} path=${path} draft=${draftWith(tryDefinition(f, rows))} all=${all} adopt=${adopt} />
    </div>`;
}

function Mirroring({ f, on }) {
  const nodes = useNodes();
  const offered = [...new Set([...nodes, ...f.nodes])];
  const flip = (n, yes) => on('nodes')(yes ? [...f.nodes, n] : f.nodes.filter((x) => x !== n));
  return html`
    <${Radios} label="Mirroring" value=${f.mode} set=${on('mode')} options=${modes} cards />
    ${f.mode === 'exactly' && html`<${Field} label="Replicas" type="number" min="1" value=${f.copies} set=${on('copies')} required />`}
    ${f.mode === 'nodes' && html`
      <fieldset class="wide"><legend class="label">Nodes</legend>
        <div class="radios">${offered.map((n) => html`<${Tick} key=${n} label=${n} value=${f.nodes.includes(n)} set=${(yes) => flip(n, yes)} />`)}</div>
      </fieldset>`}
    ${f.mode !== 'none' && html`<div class="wide"><${Note}>${mirroringText(f.mode, Number(f.copies) || 0, f.nodes, nodes)}<//></div>`}`;
}
