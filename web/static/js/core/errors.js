/**
 * Maps an API error to a title and advice. The first matching row wins.
 * @type {[status: number, reason: RegExp, title: string, advice: string][]}
 */
const rows = [
  [0, /./, 'The node is not responding', 'It may be restarting, or the network is down.'],
  [401, /Login failed/, 'Wrong username or password',
    'Both are case-sensitive. An administrator can set a new password on the Users page.'],
  [401, /Not management user/, 'This user may not use the console',
    'An administrator can give it the tag “management”, or a higher one, on the Users page.'],
  [401, /only log in via localhost/, 'This user cannot log in from here',
    'Create a user of your own with “amqpd ctl add_user” on the broker’s machine, or open the console there.'],
  [401, /Origin differs from its Host/, 'A proxy changes the Host header',
    'Make the proxy forward that header. “amqpd help run/load-balancer#the-console-behind-a-proxy” has an example.'],
  [401, /Not monitor/, 'This needs the tag “monitoring”', 'An administrator can add it on the Users page.'],
  [401, /Not administrator/, 'Only an administrator may do this', 'Ask one, or have the tag “administrator” added to your user.'],
  [401, /not authorised to access virtual host/i, 'Your user has no permission in this virtual host',
    'An administrator can grant one on your user’s page.'],
  [401, /not authorised to access object/i, 'This needs the tag “policymaker” and a permission in the virtual host',
    'An administrator can add both on your user’s page.'],
  [401, /./, 'This is not allowed for your user',
    'Its permissions in the virtual host do not cover the name, or the name begins with “amq.”, which is reserved.'],
  [401, /^$/, 'The session has ended', 'Log in again.'],
  [404, /home node .* is down/, 'The queue’s node is down', 'The queue still exists, but cannot be used or changed now. Its page says what you can do.'],
  [404, /^no removal/, 'This is no longer in the bin', 'It has been undone or forgotten, or its time is over.'],
  [404, /./, 'Not found', 'It may have been deleted, or its name may be misspelt.'],
  [400, /inequivalent arg/, 'It already exists with different properties',
    'Choose another name, or declare it with the properties that it has. Some arguments of a queue can be changed on its page.'],
  [400, /regular expression|regexp/i, 'The pattern is not a valid regular expression',
    'The usual cause is a lone *, ( or [. Escape literal characters with a backslash.'],
  [400, /not empty/, 'The queue still holds messages', 'Purge it first, or delete it without “only if empty”.'],
  [400, /in use/, 'It is still in use', 'It has consumers or bindings. Remove them first, or delete it without “only if unused”.'],
  [400, /exclusive access/, 'The queue is exclusive', 'Only its own connection can use it, and it is deleted when that closes.'],
  [400, /limit in vhost .* is reached/, 'The virtual host is at its limit', 'Raise the limit on the Limits page, or delete unused objects.'],
  [400, /limit .* is reached/, 'A limit of the node or the cluster is reached', 'Delete unused objects, or raise the limit in the nodes’ settings.'],
  [400, /Page out of range/, 'This page no longer exists', 'Go back to the first page.'],
  [400, /Check queue limits/, 'A queue rejected the message', 'It is full and set to reject. Its page shows the limit.'],
  [400, /user_id property set to/, 'The user_id names another user',
    'Remove that property, or set it to your own name. Only a user with the tag “impersonator” may name another.'],
  [400, /Pagination parameters/, 'The filter is not a valid regular expression', 'Turn “regex” off to search for literal text.'],
  [400, /./, 'The broker rejected the request', ''],
  [405, /Broker settings disallow/, 'The node’s settings forbid this', ''],
  [405, /^Protected$/, 'This is protected from deletion', ''],
  [405, /./, 'This version of the broker does not support that',
    'During a rolling upgrade, a load balancer may have chosen a node that still runs the old version. Open the console of an upgraded node directly.'],
  [412, /max-messages/, 'There are many more messages now', 'Nothing has been discarded.'],
  [412, /cannot be counted/, 'The messages cannot be counted now', 'Nothing has been discarded. Try again.'],
  [412, /meanwhile/, 'Somebody else was first', 'Nothing has been changed, because that would undo what you have not seen.'],
  [500, /./, 'The node failed to handle the request', 'See its log for the cause.'],
  [502, /./, 'The node is not responding', 'A proxy in front of it reports that it is down.'],
  [503, /^This node waits for its cluster/, 'This node has restarted, and waits for its cluster',
    'Start the other nodes; “amqpd ctl health” on this node’s machine names them.'],
  [503, /no majority of the cluster/, 'The cluster has no majority', 'Nothing can be changed until enough nodes are back. See the Health page.'],
  [503, /replicas cannot be compared/, 'A running node did not say what its replica holds', 'Nothing has been changed.'],
  [503, /./, 'The node cannot do this now', 'The usual cause is an alarm or a stopped virtual host. See the Health page.'],
];

/**
 * Explains an error to the user.
 * @param {number} status @param {string} reason
 * @returns {{title: string, advice: string}}
 */
export function explain(status, reason) {
  const text = reason || (status === 401 ? '' : ' ');
  const row = rows.find(([s, pattern]) => s === status && pattern.test(text));
  return row ? { title: row[2], advice: row[3] } : { title: `The node responded with status ${status}`, advice: '' };
}
