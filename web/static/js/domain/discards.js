/** The reasons for which a queue discards messages, and the rules that find losses. */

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

const fates = {
  expired: 'expired', maxlen: 'were dropped at the length limit', refused: 'were refused', rejected: 'were rejected by a consumer',
  delivery_limit: 'were delivered too often', duplicate: 'were dropped as duplicates', unroutable: 'were dead-lettered to no queue',
};

const deadLetterSetting = (q, key) => q.arguments?.[`x-dead-letter-${key}`] ?? q.effective_policy_definition?.[`dead-letter-${key}`];
const losesMuch = (q) => q.recent_loss_percent >= heavyLoss;

// A leader of an earlier release gives no reason, and counts only these three as a loss.
const reasonOf = (q) => q.recent_loss_reason || ['expired', 'maxlen', 'refused'].sort((a, b) => q.discarded[b] - q.discarded[a])[0];
const lossOf = (q) => `${q.recent_loss_percent} % of recent messages ${fates[reasonOf(q)]}`;

/** Whether messages that are discarded for a reason would go to an exchange that does not exist. @param {*} q @param {string} reason */
export const lacksExchangeFor = (q, reason) => q.dead_letter_exchange_missing && !['duplicate', 'refused'].includes(reason);

function missingExchange(q) {
  if (!q.dead_letter_exchange_missing) return false;
  const urgent = losesMuch(q) && lacksExchangeFor(q, reasonOf(q));
  const fate = deadLetterSetting(q, 'strategy') === 'at-least-once' ? 'cannot leave the queue' : 'are lost';
  return {
    id: 'no-exchange', tone: urgent ? 'bad' : 'warn', weight: urgent ? 81 : 74,
    title: `The dead-letter exchange “${deadLetterSetting(q, 'exchange')}” does not exist`,
    next: `${urgent ? `${lossOf(q)}, and` : 'Messages that expire or are rejected'} ${fate}. Declare the exchange and bind a queue to it, or correct the name.`,
  };
}

function losing(q) {
  if (!losesMuch(q) || lacksExchangeFor(q, reasonOf(q))) return false;
  const reason = reasonOf(q);
  const kept = q.discarded_dead_lettered[reason] > 0;
  const next = {
    duplicate: 'Resends rarely explain so many. Check that the publishers give each message its own deduplication key.',
    unroutable: `No binding of “${deadLetterSetting(q, 'exchange') || 'amq.default'}” matches them, so they are lost. Add one, or correct the dead-letter routing key.`,
  }[reason] || `${reasons[reason][1]} They were ${kept ? '' : 'not '}dead-lettered.`;
  const blames = { rejected: 'consumers', delivery_limit: 'consumers', duplicate: 'publishers' }[reason];
  return { id: 'losing', blames, tone: kept ? 'warn' : 'bad', weight: kept ? 67 : 79, title: lossOf(q), next };
}

/** The rules for domain/problems.js. @type {((queue: *) => *)[]} */
export const lossRules = [missingExchange, losing];
