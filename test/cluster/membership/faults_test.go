package membership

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

	"amqpd/internal/plumbing/testseed"
	"amqpd/test/internal/faults"
	"amqpd/test/internal/ledger"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// scenario is a cluster under load in which the test makes nodes and links fail.
type scenario struct {
	*faults.Cluster[*node.Node]
	t      *testing.T
	random *rand.Rand
	ledger *ledger.Ledger
	ops    *opHistory
	load   *load
}

// newScenario starts a cluster and declares the queues of the load.
func newScenario(t *testing.T, binary *node.Binary, c *faults.Cluster[*node.Node], seed uint64, flags ...string) *scenario {
	t.Helper()
	c.Nodes = binary.StartClusterOn(t, c.Hosts, append(flags, "--loopback-users", "none")...).Nodes
	return scenarioOn(t, c, seed)
}

// scenarioOn is newScenario for nodes that run already.
func scenarioOn(t *testing.T, c *faults.Cluster[*node.Node], seed uint64) *scenario {
	t.Helper()
	s := &scenario{Cluster: c, t: t, random: rand.New(rand.NewPCG(seed, 0)), ledger: ledger.New(t.Errorf, ledger.InOrder|ledger.FlaggedInOrder), ops: &opHistory{began: time.Now()}}
	awaitVotes(t, s.Nodes)
	s.declare()
	return s
}

// fault is a temporary failure that the test injects.
type fault struct {
	name string
	do   func(s *scenario, i int, last time.Duration) // injects the fault at node i
	cuts bool                                         // needs network namespaces
}

// partitionModes lists the values of cluster-partition-handling, each with the longest fault to
// inject. The limit prevents routing by stale bindings, which a node that ignores a partition starts
// to do after 10 s.
var partitionModes = []struct {
	name string
	most time.Duration
}{{"ignore", 6 * time.Second}, {"pause_minority", 15 * time.Second}}

var allFaults = []fault{
	{"a node is killed", (*scenario).kill, false},
	{"a node is cut off", func(s *scenario, i int, last time.Duration) { s.CutOff(i); time.Sleep(last) }, true},
	{"a node is frozen", func(s *scenario, i int, last time.Duration) { s.Freeze(i); time.Sleep(last) }, false},
	{"a node is restarted", func(s *scenario, i int, _ time.Duration) { s.Stop(i) }, false},
	{"two nodes cannot reach each other", func(s *scenario, i int, last time.Duration) {
		other := (i + 1) % len(s.Nodes)
		s.Cut(i, other)
		s.Cut(other, i)
		time.Sleep(last)
	}, true},
	{"a node can send but not receive", func(s *scenario, i int, last time.Duration) {
		s.Cut((i+1)%len(s.Nodes), i)
		s.Cut((i+2)%len(s.Nodes), i)
		time.Sleep(last)
	}, true},
	{"all nodes are killed", func(s *scenario, _ int, _ time.Duration) { node.KillAll(s.Nodes) }, false},
}

// Kills, freezes and isolates nodes under load. No confirmed message may be lost, all nodes must end
// with the same definitions, and the changes of definitions must be linearizable.
func TestFaults(t *testing.T) {
	t.Parallel()
	seed := testseed.Value()
	span := time.Duration(node.Setting(t, "FAULTS_SECONDS", 0)) * time.Second
	handling := partitionModes[seed%uint64(len(partitionModes))]
	t.Logf("TEST_SEED=%d: partition handling %s", seed, handling.name)
	rounds := map[string]int{}
	s := newScenario(t, amqpd, faults.OnNetwork[*node.Node](t, 3), seed, "--cluster-partition-handling", handling.name)
	for round, began := 0, time.Now(); !t.Failed() && (round < len(allFaults) || time.Since(began) < span); round++ {
		f := allFaults[round%len(allFaults)]
		if f.cuts && s.Network == nil {
			continue
		}
		last := time.Duration(500+s.random.IntN(500)) * time.Millisecond
		if span > 0 {
			last = time.Duration(s.random.Int64N(int64(handling.most)))
		}
		i := s.random.IntN(len(s.Nodes))
		s.load = startLoad(s.Nodes, s.ledger, uint64(round))
		s.ops.startDefiners(s.load, 4)
		s.run(last / 4)
		f.do(s, i, last)
		s.Heal()
		s.run(last / 4)
		s.load.stop()
		s.audit()
		rounds[f.name]++
		t.Logf("round %d: %s, node %d, %v; so far %v", round, f.name, i+1, last, s.ledger)
	}
	t.Logf("%v; %d messages confirmed, %d operations on definitions checked", rounds, s.ledger.Totals().Confirmed, s.ops.total)
}

// run lets the load run for d.
func (s *scenario) run(d time.Duration) { time.Sleep(d) }

// kill kills a node. The other nodes must delete its clients' exclusive queues before
// the restart.
func (s *scenario) kill(i int, last time.Duration) {
	s.Kill(i)
	time.Sleep(last)
	owned := s.load.ownedOn(i)
	for k, n := range s.Nodes {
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
}

func signal(t testing.TB, n *node.Node, what syscall.Signal) {
	t.Helper()
	must.OK(t, syscall.Kill(n.Pid(), what))
}

// declare declares the queues of the load, spread over the nodes.
func (s *scenario) declare() {
	for _, queues := range [][]string{kept, served, paired, dying} {
		for i, q := range queues {
			arguments := amqp.Table{}
			if q == dying[0] {
				arguments = amqp.Table{"x-message-ttl": ttl, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": dying[1]}
			}
			_, err := s.Nodes[i].Channel().QueueDeclare(q, true, false, false, false, arguments)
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
func (s *scenario) audit() {
	s.t.Helper()
	for _, n := range s.Nodes {
		awaitService(s.t, n)
		must.Await(s.t, func() (bool, any) { // a node serves clients shortly before the others see its queues again
			if nodes := string(n.Ask(http.MethodGet, "/api/nodes?columns=name,running", "")); strings.Contains(nodes, "false") {
				return false, "not all nodes are running: " + nodes
			}
			return true, nil
		})
	}
	sameDefinitions(s.t, s.Nodes...)
	for i, n := range s.Nodes {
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
	ch := s.Nodes[s.random.IntN(len(s.Nodes))].Channel()
	for _, name := range queueNames(s.t, s.Nodes[0]) {
		if strings.HasPrefix(name, "defined.") {
			_, err := ch.QueueDelete(name, false, false, false)
			must.OK(s.t, err)
		}
	}
	must.OK(s.t, ch.Close())
}

// drain empties the queues, until no confirmed message is missing and no more arrive. It times out
// only if it stops making progress.
func (s *scenario) drain() {
	s.t.Helper()
	ch := s.Nodes[s.random.IntN(len(s.Nodes))].Channel()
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
	look := s.Nodes[s.random.IntN(len(s.Nodes))].Channel()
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
