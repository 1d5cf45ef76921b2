package mirror

import (
	"cmp"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"amqpd/test/node"
)

var amqpd *node.Binary

func TestMain(m *testing.M) { os.Exit(node.Main(m, &amqpd)) }

const (
	// fewFaults is how many a test run has without MIRROR_FAULTS.
	fewFaults = 3
	// patience is how long everything may take to come that is there.
	patience = 2 * time.Minute
)

// siege is a cluster under load whose nodes, disks and lines fail.
type siege struct {
	t       *testing.T
	nodes   []server
	guest   server        // joins sometimes; nil: none does
	data    []string      // where the nodes have their data, the guest's last
	disks   bool          // each is on a disk of its own
	network *node.Network // nil: its lines cannot be cut
	load    *load
	// rabbits: it is RabbitMQ's, whose faults are counted and no errors.
	rabbits bool
}

// TestFaults: no confirmed message is lost while the nodes that lead queues fail, none comes twice
// without the mark, and none that nobody sent. After each failure all copies are equal.
func TestFaults(t *testing.T) {
	seed := node.Setting(t, "MIRROR_SEED", uint64(time.Now().UnixNano()))
	faults := int(node.Setting(t, "MIRROR_FAULTS", fewFaults))
	messages := int(node.Setting(t, "MIRROR_MESSAGES", 0))
	t.Logf("MIRROR_SEED=%d MIRROR_FAULTS=%d MIRROR_MESSAGES=%d", seed, faults, messages)
	random := rand.New(rand.NewPCG(seed, 0))
	s := newSiege(t)
	s.load.start(t.Context())
	for _, q := range s.load.queues {
		s.load.consumer(q, false, s.load.record)
	}
	if !s.rabbits { // whose dead letters are not said to be safe
		pipeline := s.startPipeline(t.Context())
		defer func() {
			pipeline.stop()
			pipeline.ledger.close()
			t.Logf("%d confirmed messages went through dead letters and transactions", pipeline.ledger.answers())
		}()
	}
	var figures figures
	defer func() {
		s.load.stop()
		s.load.ledger.close()
		t.Logf("%v\n%v", s.load.ledger, &figures)
		s.logMissing()
	}()
	for i := 1; i <= faults || s.load.ledger.answers() < messages; i++ {
		q := s.load.queues[random.IntN(len(s.load.queues))]
		f := s.choose(random)
		s.suffer(i, f, q, 1+random.IntN(2), &figures)
		if !s.rabbits && random.IntN(4) > 0 { // else the next one strikes at once
			s.equal()
		}
		if t.Failed() {
			return
		}
	}
	if s.rabbits {
		t.Logf("%d of %d messages that nobody took are there", s.left(), kept)
	}
	if len(figures.moved) == 0 && faults >= len(failures) {
		t.Error("no fault has changed a leader: the run counts for nothing")
	}
}

// logMissing tells lost messages from undelivered ones. It asks every node, since a cluster may have split.
func (s *siege) logMissing() {
	for _, q := range s.load.queues {
		missing := s.load.ledger.missing(q)
		if missing == 0 {
			continue
		}
		for i, n := range s.nodes {
			answer, err := request(s.t, n, http.MethodGet, "/api/queues/%2F/"+q+"?columns=messages,node,state", "", 10*time.Second)
			if err != nil {
				answer = []byte(err.Error())
			}
			s.t.Logf("%d messages of %s have not come; n%d says %s", missing, q, i+1, answer)
		}
	}
}

// newSiege starts the cluster and makes its queues.
func newSiege(t *testing.T) *siege {
	t.Helper()
	s := &siege{t: t, rabbits: os.Getenv("MIRROR_BROKER") == "rabbitmq"}
	hosts := node.Loopback(4)
	network, err := node.NewNetwork(t, 4)
	switch {
	case err == nil:
		s.network, hosts = network, network.Hosts
	case s.rabbits:
		t.Skipf("RabbitMQ's nodes need hosts of their own: %v", err)
	default:
		t.Logf("no lines are cut: %v", err)
	}
	if s.rabbits {
		s.nodes = newRabbits(t, hosts[:3])
	} else {
		s.start(hosts)
	}
	s.load = &load{nodes: s.nodes[:3:3], ledger: newLedger(t, s.rabbits), queues: []string{"ha.0", "ha.1", "ha.2"}, backlog: 100_000}
	s.putPolicy(cmp.Or(os.Getenv("MIRROR_POLICY"), mirrorAll))
	for i, q := range s.queues() {
		s.ask(http.MethodPut, "/api/queues/%2F/"+q, `{"durable":true,"node":"`+s.nodes[i%len(s.nodes)].Name()+`"}`)
	}
	s.keep()
	return s
}

// start starts amqpd's nodes, on disks of their own if that can be. The one on the last host waits.
func (s *siege) start(hosts []node.Host) {
	t := s.t
	t.Helper()
	s.disks = true
	c := amqpd.NewCluster(t, hosts, "--loopback-users", "none", "--log-level", "info")
	for i := range hosts {
		dir, err := newDisk(t)
		if err != nil {
			if s.disks {
				t.Logf("no disk is filled: %v", err)
			}
			dir, s.disks = t.TempDir(), false
		}
		s.data = append(s.data, filepath.Join(dir, "data"))
		n := ours{c.Add(s.data[i], "--cluster-expect", "3"), "amqpd@n" + strconv.Itoa(i+1)}
		if i == len(hosts)-1 {
			s.guest = n
			break
		}
		s.nodes = append(s.nodes, n)
		n.Launch()
	}
	for _, n := range s.nodes {
		n.AwaitReady()
	}
	s.eventually("not all nodes vote", func() bool { // before, one failure may be too many
		return strings.Count(s.ask(http.MethodGet, "/api/cluster", ""), `"voter":true`) == len(s.nodes)
	})
}

// queues are all there are.
func (s *siege) queues() []string {
	return append(s.load.queues[:len(s.load.queues):len(s.load.queues)], keptQueue)
}

// choose takes a failure that can happen here.
func (s *siege) choose(random *rand.Rand) *failure {
	for {
		f := &failures[random.IntN(len(failures))]
		if only := os.Getenv("MIRROR_ONLY"); only != "" && f.name != only {
			continue
		}
		if (!f.cuts || s.network != nil) && (!f.fills || s.disks) && (!f.ours || !s.rabbits) {
			return f
		}
	}
}

// suffer has the leader of a queue fail, and waits until all queues are served again.
func (s *siege) suffer(number int, f *failure, queue string, other int, figures *figures) {
	s.t.Helper()
	if f.whole {
		s.whole(len(s.nodes), s.queues()...)
		s.wholePipeline()
	}
	ledger, leader := s.load.ledger, s.leaderOf(queue)
	began := time.Now()
	f.strike(s, leader, (leader+other)%3)
	answered := ledger.progress(queue)
	took := time.Since(began)
	now := leader
	if answered {
		now = s.leaderOf(queue)
	} else if !s.rabbits {
		s.t.Fatalf("n%d %s: publishers to %s are not answered any more: %v", leader+1, f.name, queue, ledger)
	}
	figures.add(f.name, took, now != leader)
	f.heal(s, leader)
	s.t.Logf("%d: n%d %s, then n%d leads %s; confirms came after %v; %v", number, leader+1, f.name, now+1, queue, took.Round(time.Millisecond), ledger)
	if now == leader && !f.stays && !s.rabbits {
		s.t.Error("the queue has the leader that it had")
	}
	for _, q := range s.load.queues {
		if ledger.progress(q) {
			continue
		}
		if s.rabbits {
			s.t.Logf("%s does not come back by itself: all nodes are started again", q)
			node.KillAll(s.nodes)
		}
		if !s.rabbits || !ledger.progress(q) {
			s.t.Fatalf("publishers to %s are not answered any more, though all is mended: %v", q, ledger)
		}
	}
}
