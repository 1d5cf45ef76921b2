/** Finds the names that mislead a reader, or that a browser cannot use. */

/** Names the white space that nobody can see at the ends of a name, or returns ''. @param {string} name */
export function hiddenSpace(name) {
  const ends = [/^\s/.test(name) && 'begins', /\s$/.test(name) && 'ends'].filter(Boolean);
  return ends.length > 0 ? `${ends.join(' and ')} with a space` : '';
}

/** Puts a name in quotes if it has such white space, for the places that have no room for a badge. @param {string} name */
export const withVisibleEnds = (name) => (hiddenSpace(name) ? `“${name}”` : name);

/** Whether a browser would take a name in a URL for a step in the path, and so ask for something else. @param {string} name */
export const isDots = (name) => name === '.' || name === '..';

/** Says why a new user or virtual host should not get a name, or returns ''. @param {string} name */
export function faultOfName(name) {
  if (isDots(name)) return `A browser cannot address the name “${name}”`;
  return hiddenSpace(name) && `This name ${hiddenSpace(name)}, so it would look like “${name.trim()}”`;
}
