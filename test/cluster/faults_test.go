package cluster

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/ledger"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// faultCluster is a cluster under load in which the test makes nodes and links fail.
type faultCluster struct {
	t       *testing.T
	nodes   []*node.Node
	network *node.Network // nil if links cannot be cut
	random  *rand.Rand
	ledger  *ledger.Ledger
	ops     *opHistory
	load    *load
}

// newFaultCluster starts a cluster and declares the queues of the load.
func newFaultCluster(t *testing.T, hosts []node.Host, seed uint64, flags ...string) *faultCluster {
	t.Helper()
	return newFaultClusterOf(t, amqpd, hosts, seed, flags...)
}

// newFaultClusterOf is like newFaultCluster, but runs the given binary.
func newFaultClusterOf(t *testing.T, binary *node.Binary, hosts []node.Host, seed uint64, flags ...string) *faultCluster {
	t.Helper()
	s := &faultCluster{t: t, random: rand.New(rand.NewPCG(seed, 0)), ledger: ledger.New(t.Errorf, ledger.InOrder|ledger.FlaggedInOrder), ops: &opHistory{began: time.Now()}}
	s.nodes = binary.StartClusterOn(t, hosts, append(flags, "--loopback-users", "none")...).Nodes
	awaitVotes(t, s.nodes)
	s.declare()
	return s
}

// fault is a temporary failure that the test injects.
type fault struct {
	name string
	do   func(s *faultCluster, i int, last time.Duration) // injects the fault at node i
	cuts bool                                             // needs network namespaces
}

// partitionModes lists the values of cluster-partition-handling, each with the longest fault to
// inject. The limit prevents routing by stale bindings, which a node that ignores a partition starts
// to do after 10 s.
var partitionModes = []struct {
	name string
	most time.Duration
}{{"ignore", 6 * time.Second}, {"pause_minority", 15 * time.Second}}

var faults = []fault{
	{"a node is killed", (*faultCluster).kill, false},
	{"a node is cut off", func(s *faultCluster, i int, last time.Duration) { s.network.CutOff(i); time.Sleep(last) }, true},
	{"a node is frozen", (*faultCluster).freeze, false},
	{"a node is restarted", func(s *faultCluster, i int, _ time.Duration) { s.nodes[i].Stop(); s.nodes[i].Restart() }, false},
	{"two nodes cannot reach each other", func(s *faultCluster, i int, last time.Duration) {
		other := (i + 1) % len(s.nodes)
		s.network.Cut(i, other)
		s.network.Cut(other, i)
		time.Sleep(last)
	}, true},
	{"a node can send but not receive", func(s *faultCluster, i int, last time.Duration) {
		s.network.Cut((i+1)%len(s.nodes), i)
		s.network.Cut((i+2)%len(s.nodes), i)
		time.Sleep(last)
	}, true},
	{"all nodes are killed", func(s *faultCluster, _ int, _ time.Duration) { node.KillAll(s.nodes) }, false},
}

// Kills, freezes and isolates nodes under load. No confirmed message may be lost, all nodes must end
// with the same definitions, and the changes of definitions must be linearizable.
func TestFaults(t *testing.T) {
	seed := node.Setting(t, "FAULTS_SEED", uint64(time.Now().UnixNano()))
	span := time.Duration(node.Setting(t, "FAULTS_SECONDS", 0)) * time.Second
	handling := partitionModes[seed%uint64(len(partitionModes))]
	t.Logf("FAULTS_SEED=%d: partition handling %s", seed, handling.name)
	rounds := map[string]int{}
	hosts := node.Loopback(3)
	network, err := node.NewNetwork(t, 3)
	if err == nil {
		hosts = network.Hosts
	} else {
		t.Logf("no links will be cut: %v", err)
		network = nil
	}
	s := newFaultCluster(t, hosts, seed, "--cluster-partition-handling", handling.name)
	s.network = network
	for round, began := 0, time.Now(); !t.Failed() && (round < len(faults) || time.Since(began) < span); round++ {
		f := faults[round%len(faults)]
		if f.cuts && s.network == nil {
			continue
		}
		last := time.Duration(500+s.random.IntN(500)) * time.Millisecond
		if span > 0 {
			last = time.Duration(s.random.Int64N(int64(handling.most)))
		}
		i := s.random.IntN(len(s.nodes))
		s.load = startLoad(s.nodes, s.ledger, uint64(round))
		s.ops.startDefiners(s.load, 4)
		s.run(last / 4)
		f.do(s, i, last)
		if s.network != nil {
			s.network.Mend()
		}
		s.run(last / 4)
		s.load.stop()
		s.audit()
		rounds[f.name]++
		t.Logf("round %d: %s, node %d, %v; so far %v", round, f.name, i+1, last, s.ledger)
	}
	t.Logf("%v; %d messages confirmed, %d operations on definitions checked", rounds, s.ledger.Totals().Confirmed, s.ops.total)
}

// run lets the load run for d.
func (s *faultCluster) run(d time.Duration) { time.Sleep(d) }

// kill kills a node and restarts it. The other nodes must delete its clients' exclusive queues before
// the restart.
func (s *faultCluster) kill(i int, last time.Duration) {
	s.nodes[i].Kill()
	time.Sleep(last)
	owned := s.load.ownedOn(i)
	for k, n := range s.nodes {
		if k == i {
			continue
		}
		must.Await(s.t, func() (bool, any) {
			for _, name := range queueNames(s.t, n) {
				if slices.Contains(owned, name) {
					return false, fmt.Sprintf("node %d has the exclusive queue %s of node %d, which is down", k+1, name, i+1)
				}
			}
			return true, nil
		})
	}
	s.nodes[i].Restart()
}

// freeze suspends a node with SIGSTOP for a while.
func (s *faultCluster) freeze(i int, last time.Duration) {
	signal(s.t, s.nodes[i], syscall.SIGSTOP)
	time.Sleep(last)
	signal(s.t, s.nodes[i], syscall.SIGCONT)
}

func signal(t testing.TB, n *node.Node, what syscall.Signal) {
	t.Helper()
	must.OK(t, syscall.Kill(n.Pid(), what))
}

// declare declares the queues of the load, spread over the nodes.
func (s *faultCluster) declare() {
	for _, queues := range [][]string{kept, served, paired, dying} {
		for i, q := range queues {
			arguments := amqp.Table{}
			if q == dying[0] {
				arguments = amqp.Table{"x-message-ttl": ttl, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": dying[1]}
			}
			_, err := s.nodes[i].Channel().QueueDeclare(q, true, false, false, false, arguments)
			must.OK(s.t, err)
		}
	}
}

// queueNames lists the queues that a node knows of.
func queueNames(t testing.TB, n *node.Node) (names []string) {
	t.Helper()
	var queues []struct{ Name string }
	must.OK(t, json.Unmarshal(n.Ask(http.MethodGet, "/api/queues?columns=name", ""), &queues))
	for _, q := range queues {
		names = append(names, q.Name)
	}
	slices.Sort(names)
	return names
}

// audit checks definitions, history and messages after the clients have stopped.
func (s *faultCluster) audit() {
	s.t.Helper()
	for _, n := range s.nodes {
		awaitService(s.t, n)
		must.Await(s.t, func() (bool, any) { // a node serves clients shortly before the others see its queues again
			if nodes := string(n.Ask(http.MethodGet, "/api/nodes?columns=name,running", "")); strings.Contains(nodes, "false") {
				return false, "not all nodes are running: " + nodes
			}
			return true, nil
		})
	}
	sameDefinitions(s.t, s.nodes...)
	for i, n := range s.nodes {
		must.Await(s.t, func() (bool, any) {
			for _, name := range queueNames(s.t, n) {
				if strings.HasPrefix(name, "own.") {
					return false, fmt.Sprintf("node %d has the exclusive queue %s, whose client is gone", i+1, name)
				}
			}
			return true, nil
		})
	}
	s.ops.check(s.t)
	s.drain()
	s.ledger.ReportLost()
	s.load.checkTransactions(s.t)
	ch := s.nodes[s.random.IntN(len(s.nodes))].Channel()
	for _, name := range queueNames(s.t, s.nodes[0]) {
		if strings.HasPrefix(name, "defined.") {
			_, err := ch.QueueDelete(name, false, false, false)
			must.OK(s.t, err)
		}
	}
	must.OK(s.t, ch.Close())
}

// drain empties the queues, until no confirmed message is missing and no more arrive. It times out
// only if it stops making progress.
func (s *faultCluster) drain() {
	s.t.Helper()
	ch := s.nodes[s.random.IntN(len(s.nodes))].Channel()
	for _, q := range all {
		deliveries, err := ch.Consume(q, q, false, false, false, false, nil)
		must.OK(s.t, err)
		go func() {
			for d := range deliveries {
				if q == dying[1] { // dead letters have no order
					s.ledger.Settled(ledger.Parse(dying[0], string(d.Body)))
				} else {
					s.ledger.Delivered(ledger.Parse(q, string(d.Body)), d.Redelivered)
				}
				_ = d.Ack(false)
			}
		}()
	}
	look := s.nodes[s.random.IntN(len(s.nodes))].Channel()
	for quiet, before, moved := 0, 0, time.Now(); quiet < 10 && time.Since(moved) < node.Patience; time.Sleep(10 * time.Millisecond) {
		quiet++
		left := s.ledger.Missing(all...)
		if left > 0 {
			quiet = 0
		}
		for _, q := range all {
			state, err := look.QueueDeclarePassive(q, true, false, false, false, nil)
			must.OK(s.t, err)
			if state.Messages > 0 {
				quiet = 0
			}
			left += state.Messages
		}
		if left != before {
			before, moved = left, time.Now()
		}
	}
	must.OK(s.t, look.Close())
	must.OK(s.t, ch.Close())
}
