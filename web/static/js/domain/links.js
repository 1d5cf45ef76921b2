/** The names and problems of shovels and federation links, from GET /links. */

/** @param {object} l */
export const isShovel = (l) => l.kind === 'shovel';

/** @param {object} l @returns {string} */
export const nameOf = (l) => (isShovel(l) ? l.name : `${l.details.exchange ?? l.details.queue} from ${l.details.upstream}`);

/** Why a link moves no messages, or nothing if it does. @param {object} l @returns {string|undefined} */
export const troubleOf = (l) => (l.state === 'running' ? l.blocked : l.error);
