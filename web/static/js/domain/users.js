/** Describes what user tags allow (management-api §3.1), and user limits. */

/** [tag, label, what it allows] */
export const tagWords = [
  ['administrator', 'Admin', 'may do everything: users, virtual hosts, limits, definitions'],
  ['monitoring', 'Monitoring', 'sees the nodes and other users’ connections'],
  ['policymaker', 'Policymaker', 'manages policies in the virtual hosts it may use'],
  ['management', 'Management', 'uses this console for its own virtual hosts'],
  ['impersonator', 'Impersonator', 'may publish in another user’s name'],
];

const consoleTags = ['administrator', 'monitoring', 'policymaker', 'management'];

/** A tag of the operator's own may contain spaces, but beside a known tag a space stands for a comma. @param {string} text */
function tagsIn(text) {
  const words = text.split(/\s+/);
  return tagWords.some(([tag]) => words.includes(tag)) ? words : [text];
}

/** Tags as an array. @param {string[]|string} tags a user's tags, or the text that a person has typed */
export const tagList = (tags) => (Array.isArray(tags) ? tags : String(tags || '').split(',').flatMap(tagsIn)).map((t) => t.trim()).filter(Boolean);

/**
 * Says why a user cannot log in over HTTP, or returns ''. Basic authentication ends the name at its first colon.
 * @param {string} name
 */
export const colonFault = (name) => (name.includes(':') ? 'A name with a colon cannot log in to the console or the HTTP API' : '');

/** Whether tags let a user into the console. @param {string[]} tags */
export const usesConsole = (tags) => tags.some((tag) => consoleTags.includes(tag));

/** Describes what a set of tags allows. @param {string[]} tags */
export function allowed(tags) {
  const words = tagWords.filter(([t]) => tags.includes(t)).map(([, , w]) => w);
  const sentences = [
    words.length > 0 && `This user ${words.join('; ')}.`,
    !usesConsole(tags) && `${words.length > 0 ? 'It' : 'This user'} may not use this console. Clients need no tag.`,
  ];
  return sentences.filter(Boolean).join(' ');
}

/** A short summary of a user's limits. @param {Record<string, any>} user */
export const limitsOf = ({ limits }) => Object.entries(Array.isArray(limits) ? {} : limits || {}).map(([k, v]) => `${k} ${v}`).join(', ');
