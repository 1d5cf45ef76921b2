package mirror

import (
	"encoding/json"
	"net/http"
	"syscall"
	"time"

	"amqpd/test/node"
)

// failure is something that happens to the node that leads a queue, and how it ends. Other is another
// node.
type failure struct {
	name   string
	strike func(s *siege, leader, other int)
	heal   func(s *siege, leader int)
	cuts   bool // it needs lines that can be cut
	fills  bool // it needs disks that can be filled
	stays  bool // the leader need not change
	ours   bool // only amqpd has to bear it
	whole  bool // it begins when all copies are there: a disk goes, or the copies themselves are changed
}

func (s *siege) restart(i int) { s.nodes[i].Restart() }
func (s *siege) mend(int)      { s.network.Mend() }
func (s *siege) rest(int)      {}

var failures = []failure{
	{name: "kill -9", strike: func(s *siege, leader, _ int) { s.nodes[leader].Kill() }, heal: (*siege).restart},
	{name: "SIGTERM", strike: func(s *siege, leader, _ int) { s.nodes[leader].Stop() }, heal: (*siege).restart},
	{
		name:   "SIGSTOP",
		strike: func(s *siege, leader, _ int) { _ = syscall.Kill(s.nodes[leader].Pid(), syscall.SIGSTOP) },
		heal:   func(s *siege, leader int) { _ = syscall.Kill(s.nodes[leader].Pid(), syscall.SIGCONT) },
	},
	{name: "cut off", strike: func(s *siege, leader, _ int) { s.network.CutOff(leader) }, heal: (*siege).mend, cuts: true},
	{
		name: "the cluster's leader is cut off",
		strike: func(s *siege, _, _ int) {
			var cluster struct{ Leader string }
			if err := json.Unmarshal([]byte(s.ask(http.MethodGet, "/api/cluster", "")), &cluster); err != nil {
				s.t.Fatal(err)
			}
			if i := s.index(cluster.Leader); i >= 0 {
				s.network.CutOff(i)
			}
		},
		heal: (*siege).mend, cuts: true, stays: true, ours: true,
	},
	{
		name: "cut off from one mirror",
		strike: func(s *siege, leader, other int) {
			s.network.Cut(leader, other)
			s.network.Cut(other, leader)
		},
		heal: (*siege).mend, cuts: true, stays: true,
	},
	{
		name:   "not heard by one mirror",
		strike: func(s *siege, leader, other int) { s.network.Cut(leader, other) },
		heal:   (*siege).mend, cuts: true, stays: true,
	},
	{
		name: "nobody hears the next one",
		strike: func(s *siege, _, _ int) {
			for i := range s.nodes {
				s.network.Cut(i, (i+1)%len(s.nodes))
			}
			time.Sleep(3 * time.Second)
			s.network.Mend()
		},
		heal: (*siege).rest, cuts: true, stays: true,
	},
	{name: "kill -9 of all", strike: func(s *siege, _, _ int) { node.KillAll(s.nodes) }, heal: (*siege).rest, stays: true},
	{
		name:   "its disk is wiped",
		strike: func(s *siege, leader, _ int) { s.nodes[leader].Kill() },
		heal:   func(s *siege, leader int) { s.wipe(leader); s.nodes[leader].Restart() },
		whole:  true, ours: true,
	},
	{
		name:   "its files are damaged",
		strike: func(s *siege, leader, _ int) { s.nodes[leader].Stop() },
		heal:   func(s *siege, leader int) { harm(s.t, s.data[leader]); s.nodes[leader].Restart() },
		whole:  true, ours: true,
	},
	{name: "kill -9 of all, and it is restored from a backup", strike: (*siege).restore, heal: (*siege).rest, stays: true, whole: true, ours: true},
	{
		name:   "its disk is full for 5 s",
		strike: func(s *siege, leader, _ int) { s.fill(leader, 5*time.Second) },
		heal:   (*siege).rest, fills: true, stays: true, whole: true, ours: true,
	},
	{name: "another policy, four times", strike: (*siege).changePolicies, heal: (*siege).rest, stays: true, whole: true, ours: true},
	{name: "a node comes, leads and leaves", strike: (*siege).comeAndGo, heal: (*siege).rest, stays: true, whole: true, ours: true},
}
