/** Export and import of definitions. */
import { html, useState, useRef } from '../core/dom.js';
import { request, post } from '../core/api.js';
import { refresh } from '../core/poll.js';
import { plural } from '../core/format.js';
import { Page, Card, Note } from '../ui/parts.js';
import { Form, Field, Select, useForm } from '../ui/forms.js';
import { say } from '../ui/dialog.js';
import { previewOf, confirmChange } from '../ui/change-preview.js';
import { useVhosts } from '../ui/choices.js';
import { useScope } from '../ui/shell.js';

const lead = 'Users, virtual hosts, permissions, policies, exchanges, queues and bindings as one JSON file, in RabbitMQ’s format. '
  + 'Messages are not included.';

/** The page. */
export function Definitions() {
  const vhosts = useVhosts();
  const options = [['', 'All'], ...vhosts];
  return html`
    <${Page} title="Definitions" lead=${lead}>
      <div class="grid two"><${Download} options=${options} /><${Upload} options=${options} /></div>
    <//>`;
}

const where = (vhost, route = '/definitions') => (vhost === '' ? route : `${route}/${encodeURIComponent(vhost)}`);

// nameOf suggests a file name with today's date.
function nameOf(overview) {
  const node = (overview.node || overview.cluster_name || 'node').replace(/[^\w.-]/g, '_');
  return `${(overview.product_name || 'amqpd').toLowerCase()}_${node}_${new Date().toISOString().slice(0, 10)}.json`;
}

function Download({ options }) {
  const { overview } = useScope();
  const [f, on] = useForm({ name: '', vhost: '' });
  const [lockedOut, setLockedOut] = useState([]);
  const suggestion = nameOf(overview);
  const send = async () => {
    const text = await request('GET', where(f.vhost), { text: true });
    const url = URL.createObjectURL(new Blob([text], { type: 'application/json' }));
    const link = Object.assign(document.createElement('a'), { href: url, download: f.name || suggestion });
    link.click();
    setTimeout(() => URL.revokeObjectURL(url), 10000);
    // A PBKDF2 hash is stored under the name of SHA-256, and differs by its 72 characters (internal/auth/password.go).
    const onlyHere = (user) => user.hashing_algorithm === 'rabbit_password_hashing_sha256' && user.password_hash?.length === 72;
    setLockedOut((JSON.parse(text).users || []).filter(onlyHere).map((user) => user.name));
    say('Definitions downloaded');
  };
  return html`
    <${Card} title="Export" lead="The file contains password hashes: store it securely. RabbitMQ cannot check those that amqpd has made with PBKDF2.">
      <${Form} send=${send} button="Download broker definitions" label="Export definitions">
        <${Field} label="File name" value=${f.name} set=${on('name')} placeholder=${suggestion} wide />
        <${Select} label="Virtual host" value=${f.vhost} set=${on('vhost')} options=${options} />
      <//>
      ${lockedOut.length > 0 && html`<${Note} tone="warn">Importing this file into RabbitMQ locks out ${lockedOut.join(', ')}.
        ${' '}Use <code>amqpd migrate --to</code>, which keeps the passwords that they have there.<//>`}
    <//>`;
}

const parts = [
  ['users', 'user'], ['vhosts', 'virtual host'], ['permissions', 'permission'], ['policies', 'policy', 'policies'],
  ['parameters', 'parameter'], ['queues', 'queue'], ['exchanges', 'exchange'], ['bindings', 'binding'],
];

const planLines = 10;

// detailsOf lists the objects that an import adds and replaces. Its effects on queues are in the preview.
function detailsOf(plan) {
  const lines = [...plan.adds ? [`Adds ${plan.adds}`] : [], ...plan.updates.map((u) => `Replaces ${u}`)];
  return lines.length > 0 ? lines : ['Nothing changes'];
}

/** Says what an import has left out. @param {{notes: {reason: string, count: number}[]}} preview */
function outcomeOf({ notes }) {
  const skipped = notes.filter((n) => n.reason === 'skipped').reduce((sum, n) => sum + n.count, 0);
  const exceptions = [
    notes.some((n) => n.reason === 'exists') && 'queues or exchanges that exist with other properties',
    skipped > 0 && plural(skipped, 'skipped binding'),
  ].filter(Boolean);
  return exceptions.length > 0 ? `Definitions imported, except for ${exceptions.join(', and ')}` : 'Definitions imported';
}

/** The items in the export of one virtual host do not name it. @param {Record<string,*>} holds the parsed file */
const isOfOneVhost = (holds) => ['policies', 'parameters', 'queues', 'exchanges', 'bindings']
  .some((key) => Array.isArray(holds[key]) && holds[key].some((item) => item?.vhost === undefined));

function Upload({ options }) {
  const [f, on] = useForm({ vhost: '' });
  const [file, setFile] = useState(null);
  const input = useRef(null);
  const choose = async (e) => {
    const [chosen] = e.target.files;
    if (!chosen) { setFile(null); return; }
    const taken = { name: chosen.name, content: new Blob([await chosen.arrayBuffer()]), holds: {}, fault: '' }; // uploaded unchanged
    try {
      taken.holds = JSON.parse(await taken.content.text()) || {};
    } catch (err) {
      taken.fault = String(err.message);
    }
    setFile(taken);
  };
  const found = file ? parts.filter(([k]) => file.holds[k]?.length).map(([k, one, many]) => plural(file.holds[k].length, one, many)) : [];
  const holds = file?.fault ? 'The node reports an error if it cannot parse the file' : `It contains ${found.join(', ') || 'no known objects'}`;
  const review = (change, preview, plan) => confirmChange(change, preview, {
    title: `Import “${file.name}”?`, action: 'Upload broker definitions',
    text: `${holds}. No object is removed.`,
    details: detailsOf(plan),
    lost: plan.updates.some((u) => u.startsWith('user ')) ? ['existing users get the file’s password and tags'] : [],
    word: preview.warnings.length > 0 ? 'discard' : undefined,
    run: () => post(change.path, change.body),
    said: outcomeOf(preview),
    next: () => {
      setFile(null);
      input.current.value = '';
      refresh();
    },
  });
  const send = async () => {
    const change = { path: where(f.vhost), body: file.content };
    const preview = await previewOf(change); // not both at once: the node limits the memory for large requests
    await review(change, preview, await post(`${where(f.vhost, '/import-plan')}?limit=${planLines}`, file.content));
  };
  return html`
    <${Card} title="Import" lead="A file from amqpd or RabbitMQ. Nothing is removed.">
      <${Form} send=${send} button="Upload broker definitions" label="Import definitions" disabled=${!file}>
        <div class="field wide">
          <label for="definitions-file">File</label>
          <input id="definitions-file" ref=${input} type="file" accept=".json,application/json" onChange=${choose} />
        </div>
        <${Select} label="Virtual host" value=${f.vhost} set=${on('vhost')} options=${options} />
        ${file?.fault && html`<div class="wide">
          <${Note} tone="bad" title="This file is not JSON">${file.fault}. The node also accepts comments, trailing commas and UTF-16, so the upload may still work.<//>
        </div>`}
        ${file && f.vhost === '' && isOfOneVhost(file.holds) && html`<div class="wide">
          <${Note} tone="warn" title="Choose a virtual host">This file does not say which virtual host its objects belong to.<//>
        </div>`}
        ${found.length > 0 && html`<div class="wide"><${Note} title="In this file">${found.join(', ')}.<//></div>`}
      <//>
    <//>`;
}
