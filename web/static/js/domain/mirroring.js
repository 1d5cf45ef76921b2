/** Explains the mirroring modes of a policy. */

/**
 * Explains what a mirroring mode means on this cluster, in a sentence or two.
 * @param {'none'|'all'|'exactly'|'nodes'} mode @param {number} copies @param {string[]} chosen @param {string[]} nodes the cluster's nodes; empty if unknown
 */
export function mirroringText(mode, copies, chosen, nodes) {
  switch (mode) {
    case 'all':
      return `Each classic queue that the policy governs gets a replica on every node, including nodes that join later. ${onEach(nodes.length)}`;
    case 'exactly':
      if (copies === 1) return 'Each classic queue that the policy governs stays on one node and is not replicated.';
      return `Each classic queue that the policy governs gets ${copies} replicas, including its leader. ${enough(copies, nodes.length)}`;
    case 'nodes': {
      if (chosen.length === 0) return 'Choose at least one node.';
      const later = nodes.length > 0 && chosen.some((c) => !nodes.includes(c)) ? 'Nodes that are not in the cluster yet get their replica when they join. ' : '';
      return `Replicas are only on ${chosen.join(', ')}. ${later}If all of them are down, the queue is unavailable.`;
    }
    default:
      return 'Queues are not mirrored by this policy. If their node fails, they are unavailable until it is back.';
  }
}

function onEach(n) {
  if (n === 1) return 'There is only one node, so there is one replica: more are added when nodes join.';
  return n > 1 ? `On these ${n} nodes, each message is stored ${n} times.` : '';
}

function enough(copies, n) {
  if (n === 0 || n >= copies) return 'If a node fails, a spare node takes its place, if there is one.';
  return `There ${n === 1 ? 'is one node' : `are ${n} nodes`} now: the missing replicas are added when nodes join.`;
}
