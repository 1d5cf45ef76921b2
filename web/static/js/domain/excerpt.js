/** The start of a message's body as one line, and what counts as binary in a header. */

const mostCharacters = 120;
const mostBytes = 12; // of a binary body
const examined = 1024; // characters of the payload; a multiple of 4, so that base64 stays valid

const control = /[^\P{Cc}\t\n\r]/u;
const invisible = /[\p{Cc}\p{Bidi_Control}]/gu; // these could hide or reorder the text around them

function line(text) {
  const characters = [...text.replace(/\s+/g, ' ').trim().replace(invisible, '\ufffd')];
  return characters.slice(0, mostCharacters).join('') + (characters.length > mostCharacters ? '…' : '') || '(white space)';
}

// textOf decodes UTF-8 that may end within a character, as a truncated body does. It returns '' for other bytes.
function textOf(data) {
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(data, { stream: true });
  } catch {
    return '';
  }
}

/** @param {{payload: string, payload_encoding: string, payload_bytes: number, unreadable?: boolean}} m a message from the API */
export function excerpt(m) {
  if (m.unreadable) return '(cannot be read)';
  if (!m.payload) return '(empty)';
  const start = m.payload.slice(0, examined);
  const data = m.payload_encoding === 'base64' ? Uint8Array.from(atob(start), (c) => c.charCodeAt(0)) : new TextEncoder().encode(start);
  const text = textOf(data);
  if (text && !control.test(text.slice(0, mostBytes))) return line(text);
  const hex = [...data.subarray(0, mostBytes)].map((byte) => byte.toString(16).padStart(2, '0'));
  return `(binary) ${hex.join(' ')}${m.payload_bytes > mostBytes ? ' …' : ''}`;
}

const garbled = /[^\P{Cc}\t\n\r]|\ufffd/gu;

/**
 * Whether a header's value is binary data. The API gives no type, and has replaced the bytes that are no UTF-8.
 * A text with a few such bytes is still worth reading.
 * @param {*} value
 */
export const isBinary = (value) => typeof value === 'string' && (value.match(garbled)?.length ?? 0) > value.length / 4;
