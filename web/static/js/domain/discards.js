/** The reasons for which a queue discards messages, and the rule that finds heavy losses. */

/** Each reason's label and remedy. */
export const reasons = {
  expired: ['Expired', 'Raise the TTL, or add consumers.'],
  maxlen: ['Over the length limit', 'Raise the limit, or add consumers.'],
  refused: ['Refused', 'Raise the limit, or add consumers. Only publishers with confirms learn of a refusal.'],
  rejected: ['Rejected by a consumer', 'Check the consumers’ logs.'],
  delivery_limit: ['Delivered too often', 'Check why consumers return them.'],
  duplicate: ['Duplicate', 'None, unless different messages share a key.'],
};

const heavyLoss = 10; // percent

/** The rule for domain/problems.js. @param {*} q a queue */
export function losing(q) {
  if (!(q.recent_loss_percent >= heavyLoss)) return false;
  const [main] = ['expired', 'maxlen', 'refused'].sort((a, b) => q.discarded[b] - q.discarded[a]);
  const kept = q.discarded_dead_lettered[main] > 0;
  return {
    id: 'losing', tone: kept ? 'warn' : 'bad', weight: kept ? 67 : 79,
    title: `${q.recent_loss_percent} % of recent messages ${{ expired: 'expired', maxlen: 'were dropped at the length limit', refused: 'were refused' }[main]}`,
    next: `${reasons[main][1]} ${kept ? 'They were dead-lettered.' : 'They were not dead-lettered.'}`,
  };
}
