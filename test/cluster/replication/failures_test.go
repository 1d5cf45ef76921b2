package replication

import (
	"encoding/json"
	"net/http"
	"time"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// failure is a fault that is injected at a queue's leader, and the way to repair it. The argument
// other is the index of a second node.
type failure struct {
	name      string
	strike    func(s *scenario, leader, other int)
	heal      func(s *scenario, leader int) // what Heal does not do; may be nil
	cuts      bool                          // needs root and network namespaces
	fills     bool                          // needs a separate disk per node
	stays     bool                          // the leader may stay the same
	amqpdOnly bool                          // not run against RabbitMQ
	needsSync bool                          // wait for all replicas to be in sync first

	program string        // a program that it needs
	lasts   time.Duration // minimum time before the repair
	// sick returns the nodes that the failure hits. nil means the queue's leader.
	sick func(s *scenario, leader, other int) []int
	// alarms is set if the failure raises a resource alarm, which blocks the publishers of all nodes on
	// purpose.
	alarms bool
}

// killed is the name of the failure whose results are also shown by the node's role in Raft.
const killed = "kill -9"

func bothNodes(_ *scenario, leader, other int) []int { return []int{leader, other} }
func allNodes(*scenario, int, int) []int             { return []int{0, 1, 2} }
func noNode(*scenario, int, int) []int               { return nil }

// raftLeader returns the index of the node that leads Raft.
func (s *scenario) raftLeader() (i int) {
	s.t.Helper()
	must.Eventually(s.t, "the cluster has a leader", func() bool {
		var cluster struct{ Leader string }
		if err := json.Unmarshal([]byte(s.ask(http.MethodGet, "/api/cluster", "")), &cluster); err != nil {
			s.t.Fatal(err)
		}
		i = s.index(cluster.Leader)
		return i >= 0
	})
	return i
}

var failures = []failure{
	{name: killed, strike: func(s *scenario, leader, _ int) { s.Kill(leader) }},
	{name: "SIGTERM", strike: func(s *scenario, leader, _ int) { s.Stop(leader) }},
	{name: "SIGSTOP", strike: func(s *scenario, leader, _ int) { s.Freeze(leader) }},
	{name: "cut off", strike: func(s *scenario, leader, _ int) { s.CutOff(leader) }, cuts: true},
	{
		name:   "the cluster's leader is cut off",
		sick:   func(s *scenario, _, _ int) []int { return []int{s.raftLeader()} },
		strike: func(s *scenario, _, _ int) { s.CutOff(s.sick[0]) },
		cuts:   true, stays: true, amqpdOnly: true,
	},
	{
		name: "cut off from one mirror",
		strike: func(s *scenario, leader, other int) {
			s.Cut(leader, other)
			s.Cut(other, leader)
		},
		cuts: true, stays: true, sick: bothNodes,
	},
	{
		name:   "one-way loss to one mirror",
		strike: func(s *scenario, leader, other int) { s.Cut(leader, other) },
		cuts:   true, stays: true, sick: bothNodes,
	},
	{
		name: "one-way loss around the ring",
		strike: func(s *scenario, _, _ int) {
			for i := range s.Nodes {
				s.Cut(i, (i+1)%len(s.Nodes))
			}
			time.Sleep(3 * time.Second)
			s.Heal()
		},
		cuts: true, stays: true, sick: allNodes,
	},
	{name: "kill -9 of all", strike: func(s *scenario, _, _ int) { node.KillAll(s.Nodes) }, stays: true, sick: allNodes},
	{
		name:      "its disk is wiped",
		strike:    func(s *scenario, leader, _ int) { s.Nodes[leader].Kill() },
		heal:      func(s *scenario, leader int) { s.wipe(leader); s.Nodes[leader].Restart(); s.reviveQueues(leader) },
		needsSync: true, amqpdOnly: true,
	},
	{
		name:      "its files are damaged",
		strike:    func(s *scenario, leader, _ int) { s.Nodes[leader].Stop() },
		heal:      func(s *scenario, leader int) { corruptStore(s.t, s.data[leader]); s.Nodes[leader].Restart() },
		needsSync: true, amqpdOnly: true,
	},
	{name: "kill -9 of all, and it is restored from a backup", strike: (*scenario).restore, sick: allNodes, stays: true, needsSync: true, amqpdOnly: true},
	{
		name:   "its disk is full for 5 s",
		strike: func(s *scenario, leader, _ int) { s.fill(leader, 5*time.Second) },
		fills:  true, alarms: true, stays: true, needsSync: true, amqpdOnly: true,
	},
	{name: "four policy changes", strike: (*scenario).changePolicies, sick: noNode, stays: true, needsSync: true, amqpdOnly: true},
	{name: "a node joins, leads and leaves", strike: (*scenario).joinAndLeave, sick: noNode, stays: true, needsSync: true, amqpdOnly: true},
	{name: "slow disk", strike: (*scenario).slowDisk, lasts: grayTime, program: "strace", cuts: true, stays: true},
	{name: "slow link", strike: (*scenario).slowLink, lasts: grayTime, program: "tc", cuts: true, stays: true},
	{name: "short pauses", strike: (*scenario).pauses, stays: true},
	{name: "a firewall resets all its links", strike: (*scenario).refuseAll, lasts: grayTime, program: "nft", cuts: true, stays: true},
	{name: "a firewall refuses its port", strike: (*scenario).refuseIncoming, lasts: grayTime, program: "nft", cuts: true, stays: true},
}

// control is no failure. It shows the stalls that the load and the machine cause by themselves.
var control = failure{name: "none", strike: func(*scenario, int, int) {}, lasts: grayTime, sick: noNode, stays: true}
