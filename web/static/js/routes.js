/** Maps URLs to pages. Each page's module is loaded on first use. */

const page = (file, name) => {
  let loading = null;
  return () => (loading ??= import(`./pages/${file}.js`).then((m) => m[name], (error) => { loading = null; throw error; }));
};

/**
 * A pattern's segments match literally; a segment that starts with : names a prop.
 * @type {[pattern: string, load: () => Promise<Function>][]}
 */
const table = [
  ['', page('overview', 'Overview')],
  ['nodes/:name', page('node', 'NodePage')],
  ['connections', page('connections', 'Connections')],
  ['connections/:name', page('connection', 'ConnectionPage')],
  ['channels', page('channels', 'Channels')],
  ['channels/:name', page('channel', 'ChannelPage')],
  ['exchanges', page('exchanges', 'Exchanges')],
  ['exchanges/:vhost/:name', page('exchange', 'ExchangePage')],
  ['queues', page('queues', 'Queues')],
  ['queues/:vhost/:name', page('queue', 'QueuePage')],
  ['health', page('health', 'Health')],
  ['timeline', page('timeline', 'TimelinePage')],
  ['bin', page('bin', 'BinPage')],
  ['usage', page('usage', 'Usage')],
  ['topology', page('topology', 'Topology')],
  ['messages', page('messages', 'Messages')],
  ['messages/:vhost/:name', page('queue-messages', 'QueueMessages')],
  ['stream/:vhost/:name', page('stream-messages', 'StreamMessages')],
  ['retained', page('retained', 'RetainedMessages')],
  ['trace', page('trace', 'Trace')],
  ['links', page('links', 'Links')],
  ['admin', page('admin', 'Admin')],
  ['users', page('users', 'Users')],
  ['users/:name', page('user', 'UserPage')],
  ['vhosts', page('vhosts', 'Vhosts')],
  ['vhosts/:name', page('vhost', 'VhostPage')],
  ['policies', page('policies', 'Policies')],
  ['policies/:vhost/:edit', page('policies', 'Policies')],
  ['operator-policies', page('policies', 'OperatorPolicies')],
  ['limits', page('limits', 'Limits')],
  ['definitions', page('definitions', 'Definitions')],
  ['audit', page('audit', 'Audit')],
  ['cluster', page('cluster', 'Cluster')],
  ['cluster-name', page('cluster', 'Cluster')],
  ['feature-flags', page('flags', 'FeatureFlags')],
];
const routes = table.map(([pattern, load]) => ({ words: pattern ? pattern.split('/') : [], load }));

/**
 * Finds the page for a URL.
 * @param {string[]} segments
 * @returns {{load?: () => Promise<Function>, props: Record<string, any>, missing: boolean}}
 */
export function find(segments) {
  const given = segments.length === 1 && segments[0] === '' ? [] : segments;
  for (const { words, load } of routes) {
    if (words.length !== given.length || !words.every((w, i) => w[0] === ':' || w === given[i])) continue;
    const props = {};
    words.forEach((w, i) => { if (w[0] === ':') props[w.slice(1)] = given[i]; });
    return { load, props, missing: false };
  }
  return { props: {}, missing: true };
}
