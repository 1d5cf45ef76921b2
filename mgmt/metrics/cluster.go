package metrics

import "amqpd/mgmt/nodes"

// raftLog is the family of the Raft log's metrics on /metrics/detailed.
const raftLog = "ra_metrics"

// clusterMetrics describe the node's place in the cluster. A standalone node has them too, so that the
// same alerts work for both.
var clusterMetrics = []metric{
	{ours, "cluster_nodes", gauge, "nodes", "", "Nodes in the cluster, by state: running, or away (down)", several(clusterNodes)},
	{ours, "cluster_nodes_unheard", gauge, "nodes", "", "Running nodes that this node cannot reach, which indicates a network partition", scalar(func(s *scrape) float64 { return float64(len(s.node.Unheard)) })},
	{rabbit, "unreachable_cluster_peers_count", gauge, "nodes", "", "Other members that are down, or that this node cannot reach", standing(unreachablePeers)},
	{ours, "cluster_nodes_other_generation", gauge, "nodes", "", "Nodes whose setting rabbitmq-generation differs from this node's", scalar(func(s *scrape) float64 { return float64(len(s.broker.OtherGeneration())) })},
	{ours, "upgrade_held", gauge, "", "", "1 while hold-upgrade keeps the way back to the previous release open", scalar(func(s *scrape) float64 { return truth(s.broker.Upgrade().Held) })},
	{ours, "upgrade_feature_held", gauge, "", "", "1 for each feature whose protection waits for finalize_upgrade, by feature", several(heldFeatures)},
	{ours, "cluster_leader_known", gauge, "", "", "1 while the node knows the cluster's leader; without a leader nothing can be declared", standing(func(g *nodes.Group) float64 { return truth(g.Status.Leader != "") })},
	{ours, "cluster_leader", gauge, "", "", "1 while this node is the cluster's leader", own(func(n *nodes.Standing) float64 { return truth(n.Leader) })},
	{ours, "cluster_needed", gauge, "", "", "1 while losing this node would cost the cluster its majority", own(func(n *nodes.Standing) float64 { return truth(n.Needed) })},
	{ours, "cluster_term", gauge, "", "", "Raft term; increases with each leader election", standing(func(g *nodes.Group) float64 { return float64(g.Status.Term) })},
	{ours, "cluster_committed_index", gauge, "entries", "", "Last committed entry of the Raft log known to this node", standing(func(g *nodes.Group) float64 { return float64(g.Status.Committed) })},
	{ours, "cluster_applied_index", gauge, "entries", "", "Last entry of the Raft log applied on this node", standing(func(g *nodes.Group) float64 { return float64(g.Status.Applied) })},
	{ours, "cluster_log_size_bytes", gauge, "bytes", "", "Size of the Raft log", standing(func(g *nodes.Group) float64 { return float64(g.Status.LogSize) })},
	{rabbit, "raft_term_total", counter, "terms", raftLog, "Same as amqpd_cluster_term; there is one sample, because queues have no Raft log of their own", standing(func(g *nodes.Group) float64 { return float64(g.Status.Term) })},
	{rabbit, "raft_log_last_written_index", gauge, "entries", raftLog, "Last entry of the Raft log written on this node", standing(func(g *nodes.Group) float64 { return float64(g.Status.Last) })},
	{rabbit, "raft_log_commit_index", gauge, "entries", raftLog, "Same as amqpd_cluster_committed_index", standing(func(g *nodes.Group) float64 { return float64(g.Status.Committed) })},
	{rabbit, "raft_log_last_applied_index", gauge, "entries", raftLog, "Same as amqpd_cluster_applied_index", standing(func(g *nodes.Group) float64 { return float64(g.Status.Applied) })},
	{rabbit, "raft_log_snapshot_index", gauge, "entries", raftLog, "Last entry of the Raft log covered by the latest snapshot", standing(func(g *nodes.Group) float64 { return float64(g.Status.Snapshot) })},
	{rabbit, "raft_term", gauge, "terms", raftLog, "RabbitMQ 4.2's name for rabbitmq_raft_term_total", standing(func(g *nodes.Group) float64 { return float64(g.Status.Term) })},
	{rabbit, "raft_last_written_index", gauge, "entries", raftLog, "RabbitMQ 4.2's name for rabbitmq_raft_log_last_written_index", standing(func(g *nodes.Group) float64 { return float64(g.Status.Last) })},
	{rabbit, "raft_commit_index", gauge, "entries", raftLog, "RabbitMQ 4.2's name for rabbitmq_raft_log_commit_index", standing(func(g *nodes.Group) float64 { return float64(g.Status.Committed) })},
	{rabbit, "raft_last_applied", gauge, "entries", raftLog, "RabbitMQ 4.2's name for rabbitmq_raft_log_last_applied_index", standing(func(g *nodes.Group) float64 { return float64(g.Status.Applied) })},
	{rabbit, "raft_snapshot_index", gauge, "entries", raftLog, "RabbitMQ 4.2's name for rabbitmq_raft_log_snapshot_index", standing(func(g *nodes.Group) float64 { return float64(g.Status.Snapshot) })},
	{rabbit, "raft_commit_latency_seconds", gauge, "seconds", raftLog, "Time that this node's last change of the definitions took to commit", standing(commitLatency)},
	{rabbit, "raft_max_commit_latency_seconds", gauge, "seconds", raftLog, "Same as rabbitmq_raft_commit_latency_seconds, because there is one Raft log", standing(commitLatency)},
	{rabbit, "raft_entry_commit_latency_seconds", gauge, "seconds", raftLog, "RabbitMQ 3's name for rabbitmq_raft_commit_latency_seconds", standing(commitLatency)},
	{erlang, "vm_dist_node_state", gauge, "", "", "Link to each other member, by peer: 3 while it is up, and otherwise 1", several(peerStates)},
	{ours, "cluster_received_bytes_total", counter, "bytes", "", "Bytes received from other nodes over TCP", standing(func(g *nodes.Group) float64 { return float64(g.Status.Received) })},
	{ours, "cluster_sent_bytes_total", counter, "bytes", "", "Bytes sent to other nodes over TCP", standing(func(g *nodes.Group) float64 { return float64(g.Status.Sent) })},
	{ours, "cluster_queues_down", gauge, "queues", "", "Queues in the cluster that are unavailable until a node returns", standing(func(g *nodes.Group) float64 { return float64(g.Down) })},
	{ours, "queues_led", gauge, "queues", "", "Queues whose leader is on this node", own(func(n *nodes.Standing) float64 { return float64(n.Leads) })},
	{ours, "queues_alone", gauge, "queues", "", "Queues that would stop without this node, because no other running node has an in-sync replica", own(func(n *nodes.Standing) float64 { return float64(n.Alone) })},
	{ours, "queue_copies", gauge, "copies", "", "Queue replicas on this node, by state: in_sync (including leaders) or behind", several(queueReplicas)},
}

// group returns the state of the cluster.
func (s *scrape) group() *nodes.Group {
	if s.nodes == nil {
		g := nodes.Standings(s.broker)
		s.nodes = &g
	}
	return s.nodes
}

// standing is a source of one sample about the cluster.
type standing func(*nodes.Group) float64

func (f standing) samples(s *scrape, out *page) { out.add(nil, f(s.group())) }

// own is a source of one sample about this node. It gives none until the node is a member.
type own func(*nodes.Standing) float64

func (f own) samples(s *scrape, out *page) {
	if n := s.self(); n != nil {
		out.add(nil, f(n))
	}
}

// self returns this node's entry in the cluster, or nil.
func (s *scrape) self() *nodes.Standing {
	g := s.group()
	for i := range g.Nodes {
		if g.Nodes[i].Self {
			return &g.Nodes[i]
		}
	}
	return nil
}

func clusterNodes(s *scrape, out *page) {
	running := 0
	for _, n := range s.group().Nodes {
		if n.Present {
			running++
		}
	}
	out.add(labelled("state", "running"), float64(running))
	out.add(labelled("state", "away"), float64(len(s.group().Nodes)-running))
}

func commitLatency(g *nodes.Group) float64 { return g.Status.CommitLatency.Seconds() }

func peerStates(s *scrape, out *page) {
	for _, n := range s.group().Nodes {
		if !n.Self {
			out.add(labelled("peer", n.Name), 1+2*truth(n.Present && n.Heard))
		}
	}
}

func unreachablePeers(g *nodes.Group) (count float64) {
	for i := range g.Nodes {
		n := &g.Nodes[i]
		count += truth(!n.Self && (!n.Present || !n.Heard))
	}
	return count
}

func queueReplicas(s *scrape, out *page) {
	if n := s.self(); n != nil {
		out.add(labelled("state", "in_sync"), float64(n.InSync))
		out.add(labelled("state", "behind"), float64(n.Behind))
	}
}

func heldFeatures(s *scrape, out *page) {
	for _, p := range s.broker.Upgrade().Waiting {
		out.add(labelled("feature", p.Feature), 1)
	}
}
