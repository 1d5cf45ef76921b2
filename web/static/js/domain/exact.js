/**
 * Turns the exact form of a message (package internal/api/messagejson) into the values of the publish form, and back.
 * The form is handled as text, because JSON.parse rounds long numbers, reorders names that look like numbers, and
 * drops repeated ones.
 */
import { members } from './json.js';

/**
 * @typedef {object} Row a header or a property
 * @property {string} name @property {string} value as typed
 * @property {string} type string, number, boolean, list, or json for a value in the exact form
 * @property {boolean} [copied] it comes from a message, and so counts even without a name
 */

/**
 * @typedef {object} Body a text area turns each CR and CRLF into LF, so the true line ends are kept beside its text
 * @property {string} text with LF only @property {string[]} ends what each LF stands for
 */

/**
 * @typedef {object} Draft
 * @property {string} exchange @property {string} key @property {string} mode @property {string} encoding
 * @property {Body} body @property {Row[]} headers @property {Row[]} properties
 * @property {boolean} [hasTable] the original has a table of headers that is empty, which differs from having none
 */

const lineEnd = /\r\n|\r|\n/g;
const jsonNumber = /^-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?$/;
const isHistory = (name) => /^x-(death|(first|last)-death-.*|delivery-count|acquired-count)$/.test(name);

/** @param {string} text @returns {Body} */
const bodyOf = (text) => ({ text: text.replace(lineEnd, '\n'), ends: text.match(lineEnd) ?? [] });
const countLines = (text) => text.split('\n').length - 1;

/**
 * Returns a body after an edit. The line ends outside the edited part stay. Those within it are reused in their order,
 * and a further line ends like its neighbour.
 * @param {Body} body @param {string} text what the text area holds now @returns {Body}
 */
export function edited({ text: old, ends }, text) {
  const shorter = Math.min(old.length, text.length);
  let head = 0;
  while (head < shorter && old[head] === text[head]) head++;
  let tail = 0;
  while (tail < shorter - head && old.at(-1 - tail) === text.at(-1 - tail)) tail++;
  const first = countLines(old.slice(0, head));
  const removed = countLines(old.slice(head, old.length - tail));
  const length = countLines(text.slice(head, text.length - tail));
  const inserted = Array.from({ length }, (_, i) => ends[first + Math.min(i, removed)] ?? ends.at(-1) ?? '\n');
  return { text, ends: [...ends.slice(0, first), ...inserted, ...ends.slice(first + removed)] };
}

/** @param {[string, string]} member @returns {Row} */
function rowOf([name, json]) {
  const row = (type, value = json) => ({ name, value, type, copied: true });
  if (jsonNumber.test(json)) return row('number');
  if (json === 'true' || json === 'false') return row('boolean');
  const value = JSON.parse(json);
  const fitsField = typeof value === 'string' && !/[\r\n]/.test(value); // an input field drops line ends
  return fitsField ? row('string', value) : row('json');
}

/** The draft of a new message. @param {string} exchange @param {string} key @returns {Draft} */
export const blankDraft = (exchange, key) => ({
  exchange, key, mode: '2', encoding: 'string', body: bodyOf(''), headers: [], properties: [],
});

/**
 * The draft of a copy of a message, without its history of deaths.
 * @param {string} line the message in the exact form @returns {Draft}
 */
export function draftOf(line) {
  const m = JSON.parse(line);
  const properties = members(new Map(members(line)).get('properties'));
  const headers = new Map(properties).get('headers');
  return {
    exchange: m.exchange, key: m.routing_key, mode: String(m.properties.delivery_mode),
    encoding: m.payload_encoding, body: bodyOf(m.payload), hasTable: headers === '{}',
    headers: members(headers ?? '{}').filter(([name]) => !isHistory(name)).map(rowOf),
    properties: properties.filter(([name]) => name !== 'headers' && name !== 'delivery_mode').map(rowOf),
  };
}

/** Returns a row's value as JSON, or throws a readable error. @param {Row} row */
function valueOf({ name, value, type }) {
  const fault = (text, advice = '') => Object.assign(new Error(`“${name}” ${text}`), { advice, reason: '' });
  switch (type) {
    case 'number':
      if (!jsonNumber.test(value.trim())) throw fault(`must be a number, not “${value}”`);
      return value.trim();
    case 'boolean':
      if (value !== 'true' && value !== 'false') throw fault('must be true or false');
      return value;
    case 'list':
      return JSON.stringify(value.split(',').map((item) => item.trim()).filter(Boolean));
    case 'json':
      try {
        JSON.parse(value);
      } catch {
        throw fault('must be JSON', 'Examples are null, [1, "a"], {"int32": 5} and {"bytes": "AP8="}.');
      }
      return value;
    default:
      return JSON.stringify(value);
  }
}

/** @param {Row[]} rows */
const membersOf = (rows) => rows.filter((row) => row.copied || row.name !== '' || row.value !== '')
  .map((row) => `${JSON.stringify(row.name)}:${valueOf(row)}`);

/** Returns a draft as a message in the exact form. @param {Draft} draft */
export function lineOf({ key, mode, encoding, body, headers, properties, hasTable }) {
  const table = membersOf(headers);
  const all = [...membersOf(properties), `"delivery_mode":${mode}`];
  if (table.length > 0 || hasTable) all.push(`"headers":{${table.join(',')}}`);
  let line = 0;
  const payload = body.text.replaceAll('\n', () => body.ends[line++]);
  return `{"routing_key":${JSON.stringify(key)},"properties":{${all.join(',')}},`
    + `"payload":${JSON.stringify(payload)},"payload_encoding":"${encoding}"}`;
}
