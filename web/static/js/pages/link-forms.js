/** The forms for a shovel and for a federation upstream. */
import { html, useState } from '../core/dom.js';
import { at } from '../core/api.js';
import { usePoll } from '../core/poll.js';
import { textOfURIs, urisOf } from '../domain/uris.js';
import { Form, Field, Select, Tick } from '../ui/forms.js';
import { Conflict, useEdit } from '../ui/edit.js';
import { Dialog, ask, say } from '../ui/dialog.js';
import { Loaded, Note } from '../ui/parts.js';
import { confirmChange, previewOf } from '../ui/change-preview.js';
import { useScope } from '../ui/shell.js';
import { EndpointFields, endpointKeys, endpointValues, isEndpoint } from './shovel-endpoint.js';

/** @type {[string, string][]} */
const ackModes = [['on-confirm', 'On confirm (safe)'], ['on-publish', 'On publish (may lose)'], ['no-ack', 'Never (may lose)']];
const kinds = [['queue', 'Queue'], ['exchange', 'Exchange'], ['address', 'Address (AMQP 1.0)']];
const destinationKinds = [...kinds, ['http', 'HTTP endpoint']];
const uriHint = 'amqp://user:password@host/vhost; separate several with spaces';
const whole = { type: 'number', min: 0, step: 1, inputmode: 'numeric' };

// An empty URI is stored as this one. The broker fills in the shovel's virtual host, and does so again at each import.
const ownVhost = 'amqp://?own_vhost=true';
/** @param {string} uri */
const isOwnVhost = (uri) => /^amqp:\/\/(\/[^?\s]*)?\?own_vhost=true$/.test(uri);

// numbers returns the filled fields among keys, as numbers.
const numbers = (f, ...keys) => Object.fromEntries(keys.filter((key) => f[key] !== '').map((key) => [key, Number(f[key])]));

// textsOf returns some keys of a parameter's value as the texts of fields.
const textsOf = (value, ...keys) => Object.fromEntries(keys.map((key) => [key, String(value[key] ?? '')]));

const components = { shovel: { noun: 'shovel', form: ShovelForm }, 'federation-upstream': { noun: 'upstream', form: UpstreamForm } };

/** @param {string} word */
const capital = (word) => word[0].toUpperCase() + word.slice(1);

/**
 * Saves a shovel, and first asks if the preview warns, as it does when a restart would discard messages.
 * @param {import('../ui/change-preview.js').Change} change @param {() => Promise<void>} save @param {string} verb Add or Change
 * @returns {Promise<boolean>} whether it was saved
 */
async function saveShovel(change, save, verb) {
  const preview = await previewOf(change);
  if (preview.warnings.length === 0) return save().then(() => true);
  const question = { title: `${verb} this shovel?`, action: `${verb} shovel`, run: save };
  return (await confirmChange(change, preview, question)).done;
}

/**
 * @typedef {object} Mode says whether a form adds a link or edits one
 * @property {{vhost: string, name: string, done: () => void}} [edited] the link to edit; done closes its dialog
 * @property {ReturnType<typeof useScope>} [scope] the virtual hosts that a new link can be in
 */

/**
 * Holds what both forms share: the virtual host, the name and the connection's options. A form that adds a link never reads or
 * replaces one that exists.
 * @param {'shovel'|'federation-upstream'} component @param {Mode} mode
 * @param {(value: Record<string, any>) => Record<string, any>} valuesOf returns the other fields for a parameter's value
 * @param {RegExp} shown matches the keys that those fields stand for; an existing parameter keeps all others
 */
function useParameter(component, { edited, scope }, valuesOf, shown) {
  const { noun } = components[component];
  const [chosen, setVhost] = useState('');
  const [typed, setName] = useState('');
  const { vhost, name } = edited ?? { vhost: chosen || scope.vhost || scope.vhosts[0] || '', name: typed };
  const poll = usePoll(vhost ? `${at('parameters', component, vhost)}?version=true` : null);
  const present = poll.data?.find((p) => p.vhost === vhost && p.name === name);
  const isTaken = !edited && Boolean(present);
  const edit = useEdit(poll.loading ? undefined : [vhost, name], edited && present, ({ value = {} } = {}) => ({
    'ack-mode': value['ack-mode'] ?? 'on-confirm', ...textsOf(value, 'reconnect-delay'), ...valuesOf(value),
  }));
  const { values: f, on } = edit;
  const store = async (value) => {
    const others = Object.entries(edit.base?.value ?? {}).filter(([key]) => key !== 'reconnect-delay' && !shown.test(key));
    const all = { ...Object.fromEntries(others), 'ack-mode': f['ack-mode'], ...value, ...numbers(f, 'reconnect-delay') };
    const save = () => edit.save(at('parameters', component, vhost, name), { value: all });
    if (component === 'shovel') {
      if (!await saveShovel({ path: at('shovels', vhost, name), body: { value: all } }, save, edited ? 'Change' : 'Add')) return;
    } else await save();
    say(`${capital(noun)} ${edited ? 'updated' : 'added'}`);
    if (edited) {
      edited.done();
      return;
    }
    setName('');
    edit.restart();
  };
  // A policymaker without the tag monitoring has no list of shovels, so this button is that user's way to edit one.
  const editInstead = html`<button type="button" class="btn small" onClick=${() => editLink(component, vhost, name)}>Edit that ${noun}</button>`;
  const naming = () => html`
    ${scope.several && html`<${Select} label="Virtual host" value=${vhost} set=${setVhost} options=${scope.vhosts} />`}
    <${Field} label=${`${capital(noun)} name`} value=${name} set=${setName} required wide=${!scope.several} />
    ${isTaken && html`<div class="wide"><${Note} tone="warn" title="This name exists" action=${editInstead}>Choose another name for a new ${noun}.<//></div>`}`;
  const form = (send, fields) => {
    if (edited && !edit.base) return html`<${Loaded} poll=${poll}>${() => html`<${Note} tone="warn">This ${noun} has been deleted.<//>`}<//>`;
    return html`
      <${Form} send=${send} button=${`${edited ? 'Save' : 'Add'} ${noun}`} label=${`${edited ? 'Edit' : 'New'} ${noun}`} disabled=${isTaken}>
        ${edited ? html`<${Conflict} edit=${edit} />` : naming()}
        ${fields}
      <//>`;
  };
  const options = (prefetch) => html`
    <${Select} label="Acknowledge" value=${f['ack-mode']} set=${on('ack-mode')} options=${ackModes} />
    <${Field} label="Prefetch" value=${f[prefetch]} set=${on(prefetch)} placeholder="1000" ...${whole} />
    <${Field} label="Reconnect after (seconds)" value=${f['reconnect-delay']} set=${on('reconnect-delay')} placeholder="5" ...${whole} />`;
  return { f, on, vhost, store, form, options, old: edit.base?.value ?? {} };
}

function endValues(value, side) {
  if (side === 'dest' && isEndpoint(value)) return { ...endValues({}, side), 'dest-kind': 'http' };
  const [kind] = kinds.find(([k]) => value[`${side}-${k}`] !== undefined) ?? kinds[0];
  const uri = textOfURIs(value[`${side}-uri`]);
  return {
    [`${side}-uri`]: isOwnVhost(uri) ? '' : uri, [`${side}-kind`]: kind, [`${side}-name`]: value[`${side}-${kind}`] ?? '',
    [`${side}-key`]: value[`${side}-exchange-key`] ?? '',
  };
}

const shovelValues = (value) => ({
  ...endValues(value, 'src'), ...endValues(value, 'dest'), ...endpointValues(value), ...textsOf(value, 'src-prefetch-count'),
  'src-delete-after': value['src-delete-after'] ?? 'never', headers: value['dest-add-forward-headers'] ?? false,
});
const shovelKeys = /^(src|dest)-(uri|queue|exchange|exchange-key|address|protocol|prefetch-count|concurrency|timeout|headers|signing-secret|dead-letter-on)$/;

/** @param {Mode} mode */
function ShovelForm(mode) {
  const { f, on, vhost, store, form, options, old } = useParameter('shovel', mode, shovelValues, shovelKeys);
  const posts = f['dest-kind'] === 'http';
  const oldEndpoint = isEndpoint(old) ? old : {};
  const here = vhost === '/' ? 'amqp://' : `amqp:///${encodeURIComponent(vhost)}`;
  const keysOf = (side) => ({
    [`${side}-uri`]: urisOf(f[`${side}-uri`], old[`${side}-uri`]) || ownVhost,
    [`${side}-${f[`${side}-kind`]}`]: f[`${side}-name`],
    ...(f[`${side}-kind`] === 'address' && { [`${side}-protocol`]: 'amqp10' }),
    ...(f[`${side}-kind`] === 'exchange' && f[`${side}-key`] !== '' && { [`${side}-exchange-key`]: f[`${side}-key`] }),
  });
  const toBroker = () => ({
    ...keysOf('dest'), ...numbers(f, 'src-prefetch-count'), 'src-delete-after': f['src-delete-after'], 'dest-add-forward-headers': f.headers,
  });
  // The fields for a broker are hidden then, so none of their values may stay.
  const toEndpoint = () => ({
    ...endpointKeys(f, oldEndpoint), 'ack-mode': 'on-confirm', 'src-delete-after': undefined, 'dest-add-forward-headers': undefined,
  });
  const send = () => store({ ...keysOf('src'), ...(posts ? toEndpoint() : toBroker()) });
  const type = (side, label, choices) => html`<${Select} label=${`${label} type`} value=${f[`${side}-kind`]} set=${on(`${side}-kind`)} options=${choices} />`;
  const end = (side, label, keyHint) => html`
    <${Field} label=${`${label} ${f[`${side}-kind`]}`} value=${f[`${side}-name`]} set=${on(`${side}-name`)} required
      hint=${f[`${side}-kind`] === 'address' && 'Such as /queues/orders'} />
    ${f[`${side}-kind`] === 'exchange' && html`<${Field} label=${`${label} routing key`} value=${f[`${side}-key`]} set=${on(`${side}-key`)} hint=${keyHint} />`}
    <${Field} label=${`${label} URI`} value=${f[`${side}-uri`]} set=${on(`${side}-uri`)} wide placeholder=${here} hint=${`Empty for this virtual host, or ${uriHint}`} />`;
  const brokerFields = () => html`
    ${end('dest', 'Destination', 'Empty keeps each message’s own')}
    ${options('src-prefetch-count')}
    <${Select} label="Delete the shovel" value=${f['src-delete-after']} set=${on('src-delete-after')}
      options=${[['never', 'Never'], ['queue-length', 'After the messages that are there now']]} />
    <div class="wide"><${Tick} label="Record the way in the header x-shovelled" value=${f.headers} set=${on('headers')} /></div>`;
  return form(send, html`
    ${old['src-exchange'] !== undefined && html`<p class="wide muted">Messages that wait in its durable queue are kept.</p>`}
    ${type('src', 'Source', kinds)}
    ${end('src', 'Source', 'The binding key; # takes everything from a topic exchange')}
    ${type('dest', 'Destination', destinationKinds)}
    ${posts ? html`<${EndpointFields} f=${f} on=${on} old=${oldEndpoint} />` : brokerFields()}`);
}

/** @param {Mode} mode */
function UpstreamForm(mode) {
  const { f, on, store, form, options, old } = useParameter('federation-upstream', mode, (value) => ({
    uri: textOfURIs(value.uri), ...textsOf(value, 'prefetch-count', 'max-hops', 'expires', 'message-ttl'), trust: value['trust-user-id'] ?? false,
  }), /^(prefetch-count|max-hops|expires|message-ttl)$/);
  const send = () => store({
    uri: urisOf(f.uri, old.uri), 'trust-user-id': f.trust, ...numbers(f, 'prefetch-count', 'max-hops', 'expires', 'message-ttl'),
  });
  return form(send, html`
    <${Field} label="Upstream URI" value=${f.uri} set=${on('uri')} wide required hint=${uriHint} />
    ${options('prefetch-count')}
    <${Field} label="Maximum hops" value=${f['max-hops']} set=${on('max-hops')} placeholder="1" ...${whole} hint="How many links a message of an exchange may cross" />
    <${Field} label="Backlog expires (ms)" value=${f.expires} set=${on('expires')} ...${whole} hint="How long the upstream keeps the queue of a disconnected link" />
    <${Field} label="Message TTL (ms)" value=${f['message-ttl']} set=${on('message-ttl')} ...${whole} hint="How long a message may wait in that queue" />
    <div class="wide"><${Tick} label="Keep the user_id of messages" value=${f.trust} set=${on('trust')} /></div>
    <p class="wide muted">Links start once a policy with the key federation-upstream or federation-upstream-set matches an exchange or a queue.</p>`);
}

/** Creates a dynamic shovel. */
export const AddShovel = () => html`<${ShovelForm} scope=${useScope()} />`;

/** Creates a federation upstream. */
export const AddUpstream = () => html`<${UpstreamForm} scope=${useScope()} />`;

/** @param {{component: keyof typeof components, vhost: string, name: string, done: () => void}} props */
const EditDialog = ({ component, vhost, name, done }) => html`
  <${Dialog} title=${`Edit the ${components[component].noun} “${name}”`} wide done=${done}>
    <${components[component].form} edited=${{ vhost, name, done }} />
  <//>`;

/** Opens the form of a link that exists. @param {keyof typeof components} component @param {string} vhost @param {string} name */
export const editLink = (component, vhost, name) => ask(EditDialog, { component, vhost, name });
