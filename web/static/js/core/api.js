/** Calls the HTTP API and turns failures into readable errors. */
import { session, expire, identity } from './session.js';
import { explain } from './errors.js';

const base = 'api';
const notRepeated = 'The request is not repeated, and may or may not have arrived. Check that before you send it again.';

/** An error response, or a request that got no response. */
class ApiError extends Error {
  /**
   * @param {number} status 0 when the node did not answer
   * @param {string} reason the API's error text
   * @param {string} method @param {string} path
   * @param {string} [body] the whole response, for its further fields
   */
  constructor(status, reason, method, path, body) {
    const { title, advice } = explain(status, reason);
    super(title);
    this.status = status;
    this.reason = reason;
    this.advice = method !== 'GET' && (status === 0 || status === 502) ? `${advice} ${notRepeated}` : advice;
    this.method = method;
    this.path = path;
    this.body = body;
  }
}

// A browser takes these names for steps in the path, and would send the request to another object.
const dotsError = () => Object.assign(new Error('A browser cannot address the names “.” and “..”'), {
  status: 400, reason: '', advice: 'Choose another name. For an object that has such a name, use the command line.',
});

/** @typedef {ApiError} Failure the error that requests throw */

/**
 * Builds an API path from its segments, encoding each once.
 * @param {...string} segments
 */
export const at = (...segments) => '/' + segments.map(encodeURIComponent).join('/');

/** Builds a query string, omitting empty values. @param {Record<string,*>} values */
export function query(values) {
  const set = Object.entries(values).filter(([, v]) => v !== undefined && v !== null && v !== '');
  return set.length ? '?' + new URLSearchParams(set.map(([k, v]) => [k, String(v)])) : '';
}

/** An exchange's name in a path: the default exchange is amq.default. @param {string} name */
export const exchangeName = (name) => name || 'amq.default';

/**
 * Sends one request. Returns the decoded body, or null if there is none.
 * @param {string} method @param {string} path under /api, with its query
 * @param {{body?: *, headers?: Record<string,string>, signal?: AbortSignal, authorization?: string, text?: boolean,
 *   onLines?: (lines: string[]) => void, onResponse?: (response: Response) => void}} [options]
 * onLines receives an endless body as it arrives; onResponse receives a response that is no error
 */
export async function request(method, path, options = {}) {
  if (/^[^?]*\/\.\.?(\/|\?|$)/.test(path)) throw dotsError();
  const asker = session();
  // X-Requested-With stops the node from triggering the browser's password dialog.
  /** @type {Record<string,string>} */
  const headers = { Accept: 'application/json, */*', 'X-Requested-With': 'console', ...identity(), ...options.headers };
  if (options.authorization) headers.Authorization = options.authorization;
  if (options.body !== undefined) headers['Content-Type'] = 'application/json';
  let response;
  try {
    response = await fetch(base + path, {
      method, headers, signal: options.signal, cache: 'no-store', credentials: 'same-origin',
      body: options.body === undefined || options.body instanceof Blob ? options.body : JSON.stringify(options.body),
    });
  } catch (err) {
    if (err.name === 'AbortError') throw err;
    throw new ApiError(0, String(err.message || err), method, path);
  }
  if (response.ok && options.onLines) return readLines(response, options.onLines);
  const text = await response.text();
  if (!response.ok) {
    // A late response to an earlier session's request says nothing about the current session.
    const isCurrent = asker && asker.name === session()?.name && headers.Authorization === session().authorization;
    if (response.status === 401 && isCurrent && (text === '' || /Login failed/.test(text))) expire();
    throw new ApiError(response.status, reasonOf(text), method, path, text);
  }
  options.onResponse?.(response);
  if (options.text) return text;
  // Headers, arguments and policies may hold integers of 64 bits.
  const hasLongNumbers = /"(payload_bytes|definition|arguments)"/.test(text) && /\d{16}/.test(text);
  return text === '' ? null : JSON.parse(text, hasLongNumbers ? keepDigits : undefined);
}

// keepDigits is a reviver for JSON.parse. Browsers that pass no context keep the Number.
const keepDigits = (key, value, context) => (typeof value === 'number' && context ? exactNumber(context.source) : value);

/**
 * Like Number, but an integer that a Number would round becomes an object that prints exactly, also as JSON.
 * @param {string} source @returns {*}
 */
export function exactNumber(source) {
  const value = Number(source);
  if (!('rawJSON' in JSON) || Number.isSafeInteger(value) || !/^-?[1-9]\d*$/.test(source)) return value;
  return { valueOf: () => value, toString: () => source, toJSON: () => /** @type {*} */ (JSON).rawJSON(source) };
}

async function readLines(response, onLines) {
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  for (let part = await reader.read(); !part.done; part = await reader.read()) {
    const lines = (rest + part.value).split('\n');
    rest = lines.pop();
    onLines(lines);
  }
  return null;
}

// reasonOf extracts an error's reason, which may be a string, a list or a list of character codes
// (management-api §2.3).
function reasonOf(text) {
  let reason = text;
  try {
    const body = JSON.parse(text);
    reason = body.reason ?? body.error ?? '';
  } catch {
    return text.slice(0, 300);
  }
  if (Array.isArray(reason)) return words(reason);
  const plain = unescape(typeof reason === 'string' ? reason : JSON.stringify(reason));
  return plain.trim().replace(/^Validation failed\n+/, 'Validation failed: '); // a page shows no line breaks
}

/** Turns an Erlang term into text. Its strings are lists of bytes, at any depth. @param {*} term @returns {string} */
function words(term) {
  if (!Array.isArray(term)) return typeof term === 'string' ? term.replaceAll('_', ' ') : JSON.stringify(term);
  if (term.every((x) => typeof x === 'number')) return new TextDecoder().decode(Uint8Array.from(term));
  if (term[0] === 'invalid_regexp') {
    const [, pattern, [fault, offset]] = term;
    return `invalid regexp ${typeof pattern === 'string' ? pattern : words(pattern)}: ${words(fault)}, at position ${offset}`;
  }
  return term.map(words).join(': ');
}

const entities = { '&lt;': '<', '&gt;': '>', '&amp;': '&', '&quot;': '"', '&#39;': "'" };
const unescape = (text) => text.replace(/&(lt|gt|amp|quot|#39);/g, (e) => entities[e]);

/**
 * The headers with which the broker refuses a write, unless the object is still as it was shown.
 * @param {string} [version] undefined for an object that did not exist @returns {Record<string,string>}
 */
export const ifVersion = (version) => (version === undefined ? { 'If-None-Match': '*' } : { 'If-Match': `"${version}"` });

/** Declares a queue or an exchange, and returns whether it is new. @param {string} path @param {Record<string, any>} body */
export async function declare(path, body) {
  let isNew = false;
  await put(path, body, { onResponse: (response) => { isNew = response.status === 201; } });
  return isNew;
}

export const get = (path, options) => request('GET', path, options);
export const put = (path, body = {}, options) => request('PUT', path, { body, ...options });
export const post = (path, body = {}, options) => request('POST', path, { body, ...options });
