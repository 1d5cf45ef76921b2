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

	"amqpd/test/node"
)

// siege is a cluster under load whose nodes and lines fail.
type siege struct {
	t       *testing.T
	nodes   []*node.Node
	network *node.Network // nil: its lines cannot be cut
	random  *rand.Rand
	ledger  *ledger
	book    *book
	load    *load
}

// newSiege starts nodes, and declares the queues of the load.
func newSiege(t *testing.T, hosts []node.Host, seed uint64, flags ...string) *siege {
	t.Helper()
	return newSiegeOf(t, amqpd, hosts, seed, flags...)
}

// newSiegeOf is newSiege with another binary.
func newSiegeOf(t *testing.T, binary *node.Binary, hosts []node.Host, seed uint64, flags ...string) *siege {
	t.Helper()
	s := &siege{t: t, random: rand.New(rand.NewPCG(seed, 0)), ledger: newLedger(), book: &book{began: time.Now()}}
	s.nodes = binary.StartClusterOn(t, hosts, append(flags, "--loopback-users", "none")...).Nodes
	awaitVotes(t, s.nodes)
	s.declare()
	return s
}

// fault is something that goes wrong for a while and is mended.
type fault struct {
	name string
	do   func(s *siege, i int, last time.Duration) // to node i
	cuts bool                                      // it needs lines that can be cut
}

// handlings are what nodes do that do not reach a majority, and how long failures last at most, so that no
// message goes by bindings that are out of date: a node that goes on does so after 10 s.
var handlings = []struct {
	name string
	most time.Duration
}{{"ignore", 6 * time.Second}, {"pause_minority", 15 * time.Second}}

var faults = []fault{
	{"a node is killed", (*siege).kill, false},
	{"a node is cut off", func(s *siege, i int, last time.Duration) { s.network.CutOff(i); time.Sleep(last) }, true},
	{"a node stands still", (*siege).freeze, false},
	{"a node is restarted", func(s *siege, i int, _ time.Duration) { s.nodes[i].Stop(); s.nodes[i].Restart() }, false},
	{"two nodes do not hear each other", func(s *siege, i int, last time.Duration) {
		other := (i + 1) % len(s.nodes)
		s.network.Cut(i, other)
		s.network.Cut(other, i)
		time.Sleep(last)
	}, true},
	{"a node is heard and hears nobody", func(s *siege, i int, last time.Duration) {
		s.network.Cut((i+1)%len(s.nodes), i)
		s.network.Cut((i+2)%len(s.nodes), i)
		time.Sleep(last)
	}, true},
	{"all nodes are killed", func(s *siege, _ int, _ time.Duration) { node.KillAll(s.nodes) }, false},
}

// Nodes are killed, stand still and are cut off while clients go on. No confirmed message is lost,
// all nodes have the same definitions, and clients saw them change in one order.
func TestFaults(t *testing.T) {
	seed := node.Setting(t, "FAULTS_SEED", uint64(time.Now().UnixNano()))
	span := time.Duration(node.Setting(t, "FAULTS_SECONDS", 0)) * time.Second
	handling := handlings[seed%uint64(len(handlings))]
	t.Logf("FAULTS_SEED=%d: without a majority nodes %s", seed, handling.name)
	rounds := map[string]int{}
	hosts := node.Loopback(3)
	network, err := node.NewNetwork(t, 3)
	if err == nil {
		hosts = network.Hosts
	} else {
		t.Logf("no lines are cut: %v", err)
		network = nil
	}
	s := newSiege(t, hosts, seed, "--cluster-partition-handling", handling.name)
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
		s.book.startDefiners(s.load, 4)
		s.run(last / 4)
		f.do(s, i, last)
		if s.network != nil {
			s.network.Mend()
		}
		s.run(last / 4)
		s.load.stop()
		s.audit()
		rounds[f.name]++
		t.Logf("round %d: %s, node %d, %v; %d messages confirmed so far, %d came twice", round, f.name, i+1, last, s.ledger.total, s.ledger.twice)
	}
	t.Logf("%v; %d messages confirmed, %d operations on definitions looked at", rounds, s.ledger.total, s.book.total)
}

// run lets clients go on for a while.
func (s *siege) run(d time.Duration) { time.Sleep(d) }

// kill kills a node. What its clients had for themselves alone is gone on the others before it is
// back.
func (s *siege) kill(i int, last time.Duration) {
	s.nodes[i].Kill()
	time.Sleep(last)
	owned := s.load.ownedOn(i)
	for k, n := range s.nodes {
		if k == i {
			continue
		}
		eventually(s.t, func() string {
			for _, name := range queueNames(s.t, n) {
				if slices.Contains(owned, name) {
					return fmt.Sprintf("node %d has the exclusive queue %s of node %d, which is gone", k+1, name, i+1)
				}
			}
			return ""
		})
	}
	s.nodes[i].Restart()
}

// freeze has a node stand still.
func (s *siege) freeze(i int, last time.Duration) {
	signal(s.t, s.nodes[i], syscall.SIGSTOP)
	time.Sleep(last)
	signal(s.t, s.nodes[i], syscall.SIGCONT)
}

func signal(t testing.TB, n *node.Node, what syscall.Signal) {
	t.Helper()
	must(t, syscall.Kill(n.Pid(), what))
}

// declare makes the queues of the load, on all nodes in turn.
func (s *siege) declare() {
	for _, queues := range [][]string{kept, served, paired, dying} {
		for i, q := range queues {
			arguments := amqp.Table{}
			if q == dying[0] {
				arguments = amqp.Table{"x-message-ttl": ttl, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": dying[1]}
			}
			_, err := s.nodes[i].Channel().QueueDeclare(q, true, false, false, false, arguments)
			must(s.t, err)
		}
	}
}

// queueNames lists the queues that a node knows of.
func queueNames(t testing.TB, n *node.Node) (names []string) {
	t.Helper()
	var queues []struct{ Name string }
	must(t, json.Unmarshal(n.Ask(http.MethodGet, "/api/queues?columns=name", ""), &queues))
	for _, q := range queues {
		names = append(names, q.Name)
	}
	slices.Sort(names)
	return names
}

// audit looks at everything when the clients are gone.
func (s *siege) audit() {
	s.t.Helper()
	for _, n := range s.nodes {
		awaitService(s.t, n)
		eventually(s.t, func() string { // a node serves clients a moment before its queues are back for the others
			if nodes := string(n.Ask(http.MethodGet, "/api/nodes?columns=name,running", "")); strings.Contains(nodes, "false") {
				return "not all nodes count as there: " + nodes
			}
			return ""
		})
	}
	sameDefinitions(s.t, s.nodes...)
	for i, n := range s.nodes {
		eventually(s.t, func() string {
			for _, name := range queueNames(s.t, n) {
				if strings.HasPrefix(name, "own.") {
					return fmt.Sprintf("node %d has the exclusive queue %s, whose client is gone", i+1, name)
				}
			}
			return ""
		})
	}
	s.book.check(s.t)
	s.drain()
	if n, one := s.ledger.missing(); n > 0 {
		s.t.Errorf("%d confirmed messages are lost, such as %s", n, one)
	}
	if text := s.ledger.torn(); text != "" {
		s.t.Error(text)
	}
	s.ledger.clear()
	ch := s.nodes[s.random.IntN(len(s.nodes))].Channel()
	for _, name := range queueNames(s.t, s.nodes[0]) {
		if strings.HasPrefix(name, "defined.") {
			_, err := ch.QueueDelete(name, false, false, false)
			must(s.t, err)
		}
	}
	must(s.t, ch.Close())
}

// drain empties the queues, until nothing confirmed is missing and nothing comes any more. However much
// there is, it goes on as long as it becomes less.
func (s *siege) drain() {
	s.t.Helper()
	ch := s.nodes[s.random.IntN(len(s.nodes))].Channel()
	for _, q := range all {
		deliveries, err := ch.Consume(q, q, false, false, false, false, nil)
		must(s.t, err)
		go func() {
			for d := range deliveries {
				s.ledger.find(s.t, q, string(d.Body), d.Redelivered)
				_ = d.Ack(false)
			}
		}()
	}
	look := s.nodes[s.random.IntN(len(s.nodes))].Channel()
	for quiet, before, moved := 0, 0, time.Now(); quiet < 10 && time.Since(moved) < node.Patience; time.Sleep(10 * time.Millisecond) {
		quiet++
		left, _ := s.ledger.missing()
		if left > 0 {
			quiet = 0
		}
		for _, q := range all {
			state, err := look.QueueDeclarePassive(q, true, false, false, false, nil)
			must(s.t, err)
			if state.Messages > 0 {
				quiet = 0
			}
			left += state.Messages
		}
		if left != before {
			before, moved = left, time.Now()
		}
	}
	must(s.t, look.Close())
	must(s.t, ch.Close())
}
