/** How far a person's consent to a loss reaches. */

/**
 * Returns how many messages an action may discard after the person has agreed to a number. A queue with publishers
 * grows while the question is read, so some growth must pass. But whoever was told “0” has agreed to no loss.
 * @param {number} shown
 */
export const allowance = (shown) => (shown === 0 ? 0 : Math.ceil(shown * 1.25) + 10);

/** Why a question comes a second time. */
export const countedAgain = 'Nothing has been discarded, because the count has changed since you were asked. This is the new count.';
