package mirror

import (
	"encoding/json"
	"net/http"
	"syscall"
	"time"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// failure is a fault that is injected at a queue's leader, and the way to repair it. The argument
// other is the index of a second node.
type failure struct {
	name      string
	strike    func(s *faultCluster, leader, other int)
	heal      func(s *faultCluster, leader int)
	cuts      bool // needs root and network namespaces
	fills     bool // needs a separate disk per node
	stays     bool // the leader may stay the same
	amqpdOnly bool // not run against RabbitMQ
	needsSync bool // wait for all replicas to be in sync first

	program string        // a program that it needs
	lasts   time.Duration // minimum time before the repair
	// sick returns the nodes that the failure hits. nil means the queue's leader.
	sick func(s *faultCluster, leader, other int) []int
	// alarms is set if the failure raises a resource alarm, which blocks the publishers of all nodes on
	// purpose.
	alarms bool
}

// killed is the name of the failure whose results are also shown by the node's role in Raft.
const killed = "kill -9"

func bothNodes(_ *faultCluster, leader, other int) []int { return []int{leader, other} }
func allNodes(*faultCluster, int, int) []int             { return []int{0, 1, 2} }
func noNode(*faultCluster, int, int) []int               { return nil }

// raftLeader returns the index of the node that leads Raft.
func (s *faultCluster) raftLeader() (i int) {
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

func (s *faultCluster) restart(i int)    { s.nodes[i].Restart() }
func (s *faultCluster) restoreLinks(int) { s.network.Mend() }
func (s *faultCluster) noRepair(int)     {}

var failures = []failure{
	{name: killed, strike: func(s *faultCluster, leader, _ int) { s.nodes[leader].Kill() }, heal: (*faultCluster).restart},
	{name: "SIGTERM", strike: func(s *faultCluster, leader, _ int) { s.nodes[leader].Stop() }, heal: (*faultCluster).restart},
	{
		name:   "SIGSTOP",
		strike: func(s *faultCluster, leader, _ int) { _ = syscall.Kill(s.nodes[leader].Pid(), syscall.SIGSTOP) },
		heal:   func(s *faultCluster, leader int) { _ = syscall.Kill(s.nodes[leader].Pid(), syscall.SIGCONT) },
	},
	{name: "cut off", strike: func(s *faultCluster, leader, _ int) { s.network.CutOff(leader) }, heal: (*faultCluster).restoreLinks, cuts: true},
	{
		name:   "the cluster's leader is cut off",
		sick:   func(s *faultCluster, _, _ int) []int { return []int{s.raftLeader()} },
		strike: func(s *faultCluster, _, _ int) { s.network.CutOff(s.sick[0]) },
		heal:   (*faultCluster).restoreLinks, cuts: true, stays: true, amqpdOnly: true,
	},
	{
		name: "cut off from one mirror",
		strike: func(s *faultCluster, leader, other int) {
			s.network.Cut(leader, other)
			s.network.Cut(other, leader)
		},
		heal: (*faultCluster).restoreLinks, cuts: true, stays: true, sick: bothNodes,
	},
	{
		name:   "one-way loss to one mirror",
		strike: func(s *faultCluster, leader, other int) { s.network.Cut(leader, other) },
		heal:   (*faultCluster).restoreLinks, cuts: true, stays: true, sick: bothNodes,
	},
	{
		name: "one-way loss around the ring",
		strike: func(s *faultCluster, _, _ int) {
			for i := range s.nodes {
				s.network.Cut(i, (i+1)%len(s.nodes))
			}
			time.Sleep(3 * time.Second)
			s.network.Mend()
		},
		heal: (*faultCluster).noRepair, cuts: true, stays: true, sick: allNodes,
	},
	{name: "kill -9 of all", strike: func(s *faultCluster, _, _ int) { node.KillAll(s.nodes) }, heal: (*faultCluster).noRepair, stays: true, sick: allNodes},
	{
		name:      "its disk is wiped",
		strike:    func(s *faultCluster, leader, _ int) { s.nodes[leader].Kill() },
		heal:      func(s *faultCluster, leader int) { s.wipe(leader); s.nodes[leader].Restart(); s.reviveQueues(leader) },
		needsSync: true, amqpdOnly: true,
	},
	{
		name:      "its files are damaged",
		strike:    func(s *faultCluster, leader, _ int) { s.nodes[leader].Stop() },
		heal:      func(s *faultCluster, leader int) { corruptStore(s.t, s.data[leader]); s.nodes[leader].Restart() },
		needsSync: true, amqpdOnly: true,
	},
	{name: "kill -9 of all, and it is restored from a backup", strike: (*faultCluster).restore, heal: (*faultCluster).noRepair, sick: allNodes, stays: true, needsSync: true, amqpdOnly: true},
	{
		name:   "its disk is full for 5 s",
		strike: func(s *faultCluster, leader, _ int) { s.fill(leader, 5*time.Second) },
		heal:   (*faultCluster).noRepair, fills: true, alarms: true, stays: true, needsSync: true, amqpdOnly: true,
	},
	{name: "four policy changes", strike: (*faultCluster).changePolicies, heal: (*faultCluster).noRepair, sick: noNode, stays: true, needsSync: true, amqpdOnly: true},
	{name: "a node joins, leads and leaves", strike: (*faultCluster).joinAndLeave, heal: (*faultCluster).noRepair, sick: noNode, stays: true, needsSync: true, amqpdOnly: true},
	{name: "slow disk", strike: (*faultCluster).slowDisk, heal: (*faultCluster).endGray, lasts: grayTime, program: "strace", cuts: true, stays: true},
	{name: "slow link", strike: (*faultCluster).slowLink, heal: (*faultCluster).endGray, lasts: grayTime, program: "tc", cuts: true, stays: true},
	{name: "short pauses", strike: (*faultCluster).pauses, heal: (*faultCluster).noRepair, stays: true},
	{name: "a firewall resets all its links", strike: (*faultCluster).refuseAll, heal: (*faultCluster).endGray, lasts: grayTime, program: "nft", cuts: true, stays: true},
	{name: "a firewall refuses its port", strike: (*faultCluster).refuseIncoming, heal: (*faultCluster).endGray, lasts: grayTime, program: "nft", cuts: true, stays: true},
}

// control is no failure. It shows the stalls that the load and the machine cause by themselves.
var control = failure{name: "none", strike: func(*faultCluster, int, int) {}, heal: (*faultCluster).noRepair, lasts: grayTime, sick: noNode, stays: true}
