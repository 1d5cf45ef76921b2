/** An editor for name, value and type rows, which suggests and explains known names. */
import { html, useRef, useLayoutEffect } from '../core/dom.js';
import { exactNumber } from '../core/api.js';
import { say, keyOf } from '../domain/keys.js';
import { retryWaits } from '../domain/retries.js';
import { count } from '../core/format.js';
import { Icon } from './icons.js';
import { KeySearch } from './key-search.js';

const types = [['string', 'String'], ['number', 'Number'], ['boolean', 'Boolean'], ['list', 'List']];
const exactTypes = [...types, ['json', 'JSON']];
const plainTypes = { number: 'number', ms: 'number', bytes: 'number', boolean: 'boolean', list: 'list' };
const typeOf = (known) => plainTypes[known?.type] || 'string';

// An empty text means something only as a dead-letter exchange, which is then the default one, or as its routing key.
const needsValue = (known) => Boolean(known) && !/dead-letter-(exchange|routing-key)$/.test(known.name);

/** Converts rows to an object for the API. Throws a readable error if a value does not match its type. @param {Record<string, any>[]} rows */
export function toObject(rows) {
  const out = {};
  for (const row of rows) {
    if (row.name.trim() !== '') out[row.name.trim()] = row.original ?? convert(row);
  }
  return out;
}

/** @param {Record<string, any>} row */
function convert({ name, value, type, required }) {
  const fault = (text) => Object.assign(new Error(`“${name}” ${text}`), { advice: '', reason: '' });
  if (required && value === '' && type === 'string') throw fault('needs a value');
  switch (type) {
    case 'number': {
      const n = exactNumber(String(value).trim());
      if (String(value).trim() === '' || Number.isNaN(n)) throw fault(`must be a number, not “${value}”`);
      return n;
    }
    case 'boolean':
      if (!/^(true|false)$/.test(String(value))) throw fault('must be true or false');
      return String(value) === 'true';
    case 'list':
      return String(value).split(',').map((v) => v.trim()).filter(Boolean);
    default:
      return value;
  }
}

function typeOfValue(value) {
  const type = typeof value?.valueOf(); // a long integer is an object; see exactNumber
  if (type === 'number' || type === 'boolean') return type;
  return Array.isArray(value) ? 'list' : 'string';
}

/**
 * Converts an object to editable rows. A row keeps its original value until it is edited, because the text of a list
 * or a table does not tell what it was.
 * @param {Record<string,*>} values
 */
export const toRows = (values) => Object.entries(values || {}).map(([name, value]) => ({
  name, value: Array.isArray(value) ? value.join(', ') : String(value), type: typeOfValue(value), original: value,
}));

/**
 * @param {{label: string, rows: Record<string, any>[], set: Function, offers?: import('../domain/keys.js').Known[], exact?: boolean}} props
 * exact adds the type JSON, for a message's values in the exact form
 */
export function ArgumentsEditor({ label, rows, set, offers = [], exact }) {
  const box = useRef(null);
  const focusOn = useRef(''); // selects the element that gets the focus once the rows have changed
  useLayoutEffect(() => {
    if (focusOn.current) box.current.querySelector(focusOn.current)?.focus();
    focusOn.current = '';
  }, [rows]);
  const change = (i, patch) => set(rows.map((r, j) => (j === i ? { ...r, ...patch, original: undefined } : r)));
  const add = (k) => {
    const fresh = { name: k.name, value: k.type === 'choice' ? k.choices[0] : k.type === 'boolean' ? 'true' : '', type: typeOf(k) };
    const required = needsValue(offers.find((o) => o.name === k.name));
    const kept = rows.filter((r) => !k.name || r.name !== '' || r.value !== '');
    focusOn.current = `[aria-label="${k.name ? 'Value' : 'Key'} ${kept.length + 1}"]`;
    set([...kept, { ...fresh, required }]);
  };
  const remove = (i) => {
    focusOn.current = '.key-search input, .chip';
    set(rows.filter((_, j) => j !== i));
  };
  const has = (name) => rows.some((r) => r.name === name);
  const left = offers.filter((k) => !has(k.name) && (!k.needs || has(k.needs)));
  const waits = retryWaits(Object.fromEntries(rows.map((r) => [r.name, r.value])));
  return html`
    <fieldset class="wide pairs" ref=${box}><legend class="label">${label}</legend>
      ${rows.map((r, i) => html`
        <${Pair} key=${i} row=${r} n=${i + 1} offers=${offers} kinds=${exact ? exactTypes : types}
          change=${(p) => change(i, p)} remove=${() => remove(i)} />`)}
      ${waits && html`<p class="muted small" role="status">${waits}</p>`}
      ${offers.length > 0
    ? html`<${KeySearch} keys=${left} add=${add} />`
    : html`<div class="chips"><button type="button" class="chip" onClick=${() => add({ name: '' })}>+ Custom</button></div>`}
    </fieldset>`;
}

function Pair({ row, n, offers, kinds, change, remove }) {
  const known = offers.find((k) => k.name === row.name);
  const choices = known?.choices || (row.type === 'boolean' ? ['true', 'false'] : null);
  const rename = (name) => {
    const k = offers.find((o) => o.name === name);
    change({ name, required: needsValue(k), type: k && !row.value ? typeOf(k) : row.type });
  };
  const example = { list: 'one, two', json: '{"int32": 5}' }[row.type] ?? 'value';
  return html`
    <div class="pair">
      <input aria-label=${`Key ${n}`} value=${row.name} placeholder="key" onInput=${(e) => rename(e.target.value)} spellcheck="false" autocomplete="off" />
      ${choices
    ? html`
      <select aria-label=${`Value ${n}`} value=${row.value} onChange=${(e) => change({ value: e.target.value })}>
        ${choices.map((c) => html`<option key=${c} value=${c} selected=${c === row.value}>${c}</option>`)}
      </select>`
    : html`
      <input aria-label=${`Value ${n}`} value=${row.value} placeholder=${example}
        inputmode=${row.type === 'number' ? 'numeric' : undefined} spellcheck="false" autocomplete="off"
        onInput=${(e) => change({ value: e.target.value })} />`}
      <select aria-label=${`Type ${n}`} value=${row.type} onChange=${(e) => change({ type: e.target.value })}>
        ${kinds.map(([v, text]) => html`<option key=${v} value=${v} selected=${v === row.type}>${text}</option>`)}
      </select>
      <button type="button" class="btn quiet small icon" aria-label=${`Remove ${row.name || `row ${n}`}`} onClick=${remove}><${Icon} name="close" /></button>
      ${known && html`<span class="words">${row.value === '' ? known.doc : words(row, known)}</span>`}
    </div>`;
}

// words describes a value's effect, or why it is invalid.
function words(row, known) {
  try {
    const value = convert(row);
    if (value < known.minimum) return `The minimum is ${count(known.minimum)}.`;
    if (value > known.maximum) return `The maximum is ${count(known.maximum)}.`;
    return keyOf(row.name) ? `${say(row.name, value)}.` : known.doc;
  } catch (err) {
    return err.message;
  }
}
