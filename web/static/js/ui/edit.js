/**
 * The state of a form for an object that may exist already. The form starts from the object's present values, and
 * sends their version, so that the broker refuses to overwrite a change that the person has not seen.
 */
import { html, useRef, useState } from '../core/dom.js';
import { ifVersion, request } from '../core/api.js';
import { refresh } from '../core/poll.js';
import { Note } from './parts.js';

/**
 * @typedef {object} Edit
 * @property {*} values of the fields
 * @property {(name: string) => (value: *) => void} on returns a field's setter
 * @property {(values: Record<string, any>) => void} set changes several fields
 * @property {*} base the object that the form has started from, if it existed
 * @property {*} present the object as it is now, if it exists
 * @property {boolean} outdated the object has changed since the person began to edit
 * @property {() => void} restart drops the edits, and starts from the present values
 * @property {(path: string, body: *, method?: string) => Promise<void>} save
 */

/**
 * A form follows its object until the first edit. If another object is chosen, the edited fields stay, and the others
 * take that object's values.
 * @param {*} identity says which object is meant, and is undefined while the objects are loading
 * @param {*} present the object with its version, from a request with version=true; undefined if it does not exist
 * @param {(object: *) => Record<string, any>} valuesOf returns the values of the fields for an object, or for undefined
 * @returns {Edit}
 */
export function useEdit(identity, present, valuesOf) {
  const [, redraw] = useState({});
  const key = JSON.stringify(identity);
  const from = (edits) => ({ key, base: present, version: present?.version, start: valuesOf(present), edits, saved: false });
  const state = useRef(null);
  const s = state.current;
  // After a save, the page shows the version before it for a moment. The form keeps the saved values meanwhile.
  if (s?.saved && s.key === key && present?.version === s.version) Object.assign(s, from(s.edits));
  const changed = Boolean(s) && present?.version !== s.version && present?.version !== s.base?.version;
  if (!s || s.key !== key) state.current = from(s?.edits ?? {});
  else if (changed && Object.keys(s.edits).length === 0) state.current = from({});
  const change = (patch) => {
    state.current = { ...state.current, ...patch };
    redraw({});
  };
  const set = (values) => change({ edits: { ...state.current.edits, ...values } });
  const { start, edits, base, version } = state.current; // so save sends the version of the values that it came with
  const onResponse = (response) => {
    const now = state.current;
    if (now.key !== key) return;
    const next = response.headers.get('ETag')?.match(/"(.*)"/)?.[1];
    change({ version: next, start: { ...now.start, ...now.edits }, edits: {}, saved: true });
  };
  const save = (path, body, method = 'PUT') => request(method, path, { body, headers: ifVersion(version), onResponse })
    .finally(refresh);
  return {
    values: { ...start, ...edits }, on: (name) => (value) => set({ [name]: value }), set, base, present,
    outdated: changed && state.current === s, restart: () => change(from({})), save,
  };
}

const plain = ['pattern', 'apply-to', 'priority', 'configure', 'write', 'read', 'tags', 'description', 'default_queue_type'];

// settingsOf returns what a person can set in an object of any kind.
const settingsOf = (object) => ({
  ...Object.fromEntries(plain.map((name) => [name, object[name]])), ...object.definition, ...object.arguments,
  ...(typeof object.value === 'object' ? object.value : { value: object.value }),
});

// changesOf says what differs between two states of an object. It shows no password, and no URI or header that may hold one.
function changesOf(before, now, format) {
  if (!now) return ['It has been deleted.'];
  if (!before) return ['It has been created.'];
  const [was, is] = [settingsOf(before), settingsOf(now)];
  const text = (value) => JSON.stringify(value) ?? 'not set';
  const shown = (value) => (format && value >= 0 ? format(value) : text(value));
  const lines = Object.keys({ ...was, ...is }).filter((name) => text(was[name]) !== text(is[name]))
    .map((name) => (/(uri|secret|dest-headers)$/.test(name) ? `${name} has changed` : `${name}: ${shown(was[name])} → ${shown(is[name])}`));
  return before.password_hash === now.password_hash ? lines : [...lines, 'The password has changed.'];
}

/** @param {HTMLFormElement} form @param {Edit} edit */
function startAgain(form, edit) {
  edit.restart();
  form.reset();
}

/**
 * Says what has changed behind a form, and offers to start again.
 * @param {{edit: Edit, format?: (limit: number) => string}} props format shows a limit in the unit of its field
 */
export const Conflict = ({ edit, format }) => edit.outdated && html`
  <div class="wide">
    <${Note} tone="warn" title="This has changed since you began to edit">
      ${changesOf(edit.base, edit.present, format).map((line) => html`<span class="break">${line}</span><br />`)}
      Saving could undo that, so the broker refuses it.
    <//>
  </div>
  <div class="wide">
    <button type="button" class="btn" onClick=${(e) => startAgain(e.currentTarget.form, edit)}>Start again from the present values</button>
  </div>`;
