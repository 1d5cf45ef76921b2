/** Pretty-prints JSON. The text is re-indented, not re-encoded, so long numbers keep their digits. */

const token = /"(?:\\.|[^"\\])*"|[{}[\],:]|[^\s{}[\],:"]+/g;

/**
 * @param {string} text
 * @returns {string|null} null if the text is not a JSON object or array
 */
export function indent(text) {
  if (!/^\s*[[{]/.test(text)) return null;
  try {
    JSON.parse(text);
  } catch {
    return null;
  }
  let depth = 0;
  let out = '';
  let before = '';
  const line = () => `\n${'  '.repeat(depth)}`;
  for (const [t] of text.matchAll(token)) {
    const closes = t === '}' || t === ']';
    const opened = before === '{' || before === '[';
    if (closes) depth--;
    if (closes ? !opened : opened || before === ',') out += line();
    out += t === ':' ? ': ' : t;
    if (t === '{' || t === '[') depth++;
    before = t;
  }
  return out;
}

/**
 * Splits JSON into tokens for syntax colouring.
 * @param {string} text
 * @returns {[string, string][]} [kind, piece]; kind is key, text, value or ''
 */
export function pieces(text) {
  /** @type {[string, string][]} */
  const out = [];
  let end = 0;
  for (const m of text.matchAll(/("(?:\\.|[^"\\])*")(\s*:)?|-?\b\d[\d.eE+-]*|\b(?:true|false|null)\b/g)) {
    if (m.index > end) out.push(['', text.slice(end, m.index)]);
    const word = m[1] || m[0];
    out.push([m[1] ? (m[2] ? 'key' : 'text') : 'value', word]);
    end = m.index + word.length;
  }
  out.push(['', text.slice(end)]);
  return out;
}

/**
 * Splits a JSON object into its members, in their order, and leaves each value as it is written.
 * @param {string} text valid JSON
 * @returns {[name: string, json: string][]}
 */
export function members(text) {
  /** @type {[string, string][]} */
  const found = [];
  let depth = 0;
  let start = text.indexOf('{') + 1;
  let colon = 0;
  for (let i = start; depth >= 0 && i < text.length; i++) {
    const c = text[i];
    if (c === '"') i = endOfString(text, i);
    else if (c === '{' || c === '[') depth++;
    else if (c === '}' || c === ']') depth--;
    else if (c === ':' && depth === 0) colon = i;
    const endsMember = depth < 0 || (depth === 0 && c === ',');
    if (endsMember && colon > start) {
      found.push([JSON.parse(text.slice(start, colon)), text.slice(colon + 1, i).trim()]);
      start = i + 1;
    }
  }
  return found;
}

// endOfString returns the index of the quote that closes the one at start.
function endOfString(text, start) {
  let i = start + 1;
  while (i < text.length && text[i] !== '"') i += text[i] === '\\' ? 2 : 1;
  return i;
}
