/** Calls the HTTP API and turns failures into readable errors. */
import { session, logout } from './session.js';
import { explain } from './errors.js';

const base = 'api';

/** An error response, or a request that got no response. */
class ApiError extends Error {
  /**
   * @param {number} status 0 when the node did not answer
   * @param {string} reason the API's error text
   * @param {string} method @param {string} path
   */
  constructor(status, reason, method, path) {
    const { title, advice } = explain(status, reason);
    super(title);
    this.status = status;
    this.reason = reason;
    this.advice = advice;
    this.method = method;
    this.path = path;
  }
}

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
 *   onLines?: (lines: string[]) => void}} [options] onLines receives an endless body as it arrives
 */
export async function request(method, path, options = {}) {
  const authorization = options.authorization || session()?.authorization;
  // X-Requested-With stops the node from triggering the browser's password dialog.
  /** @type {Record<string,string>} */
  const headers = { Accept: 'application/json, */*', 'X-Requested-With': 'console', ...options.headers };
  if (authorization) headers.Authorization = authorization;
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
    if (response.status === 401 && authorization === session()?.authorization && (text === '' || /Login failed/.test(text))) logout();
    throw new ApiError(response.status, reasonOf(text), method, path);
  }
  if (options.text) return text;
  const hasMessages = text.includes('"payload_bytes"'); // their headers may hold IDs of 64 bits
  return text === '' ? null : JSON.parse(text, hasMessages ? keepDigits : undefined);
}

// keepDigits replaces an integer that a Number would round with an object that prints exactly, also as JSON. Browsers
// that pass no context keep the Number.
function keepDigits(key, value, context = { source: '' }) {
  const { source } = context;
  if (typeof value !== 'number' || Number.isSafeInteger(value) || !/^-?\d+$/.test(source)) return value;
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
  if (Array.isArray(reason)) {
    return reason.every((x) => typeof x === 'number') ? String.fromCharCode(...reason) : reason.map(word).join(': ');
  }
  return unescape(typeof reason === 'string' ? reason : JSON.stringify(reason));
}

const isCodes = (x) => Array.isArray(x) && x.every((c) => typeof c === 'number');
const word = (x) => (typeof x === 'string' ? x.replaceAll('_', ' ') : isCodes(x) ? String.fromCharCode(...x) : JSON.stringify(x));

const entities = { '&lt;': '<', '&gt;': '>', '&amp;': '&', '&quot;': '"', '&#39;': "'" };
const unescape = (text) => text.replace(/&(lt|gt|amp|quot|#39);/g, (e) => entities[e]);

export const get = (path, options) => request('GET', path, options);
export const put = (path, body = {}, options) => request('PUT', path, { body, ...options });
export const post = (path, body = {}, options) => request('POST', path, { body, ...options });
