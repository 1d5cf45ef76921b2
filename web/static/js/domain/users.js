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

/** Tags as an array; old brokers sent a single string. @param {string[]|string} tags */
export const tagList = (tags) => (Array.isArray(tags) ? tags : String(tags || '').split(',')).map((t) => t.trim()).filter(Boolean);

/** Describes what a set of tags allows. @param {string[]} tags */
export function allowed(tags) {
  const words = tagWords.filter(([t]) => tags.includes(t)).map(([, , w]) => w);
  const usesConsole = tags.some((tag) => consoleTags.includes(tag));
  const sentences = [
    words.length > 0 && `This user ${words.join('; ')}.`,
    !usesConsole && `${words.length > 0 ? 'It' : 'This user'} may not use this console. Clients need no tag.`,
  ];
  return sentences.filter(Boolean).join(' ');
}

/** A short summary of a user's limits. @param {object} user */
export const limitsOf = ({ limits }) => Object.entries(Array.isArray(limits) ? {} : limits || {}).map(([k, v]) => `${k} ${v}`).join(', ');
