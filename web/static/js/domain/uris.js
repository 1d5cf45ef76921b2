/**
 * The URIs of a link as the text of a form's field. The form starts from the stored link, and anybody who sees the screen can read
 * that field. So the text has dots for each password, and a URI that comes back unchanged gets its passwords again.
 */

const dots = '•••';

/** A URI has the user's password before the host, and that of a private key in the query. @param {string} uri */
const withDots = (uri) => String(uri).replace(/^([^/]*\/\/[^:]*:).*@/s, `$1${dots}@`).replace(/([?&]password=)[^&]*/g, `$1${dots}`);

/** Several URIs are separated by spaces. @param {string|string[]} [stored] */
export const textOfURIs = (stored = []) => [stored].flat().map(withDots).join(' ');

/**
 * Returns the URI in a field, or a list of several. It throws an error if a URI with dots was changed.
 * @param {string} text @param {string|string[]} [stored] what the field has started from
 */
export function urisOf(text, stored = []) {
  const list = text.trim().split(/\s+/).map((typed) => [stored].flat().find((uri) => withDots(uri) === typed) ?? typed);
  if (list.some((uri) => uri.includes(dots))) throw new Error(`You have changed a URI, so type its password again in place of ${dots}.`);
  return list.length > 1 ? list : list[0];
}
