package replication

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"amqpd/internal/plumbing/testseed"
	"amqpd/test/internal/faults"
	"amqpd/test/internal/ledger"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

var amqpd *node.Binary

func TestMain(m *testing.M) { os.Exit(node.Main(m, &amqpd)) }

const (
	// defaultFaults is the number of failures if MIRROR_FAULTS is not set.
	defaultFaults = 3
	// timeout is the longest wait for any expected event.
	timeout = 2 * time.Minute
)

// scenario is a cluster under load in which the test makes nodes, disks and links fail.
type scenario struct {
	*faults.Cluster[server]
	t       *testing.T
	guest   server   // a fourth node that joins temporarily; may be nil
	data    []string // data directory of each node, the guest's last
	disks   bool     // each node has its own disk
	load    *load
	streams []*streamLoad

	bystanders []*bystander
	deck       []int // the failures that come next
	sick       []int // the nodes that the current failure hits

	// isRabbitMQ is set if the nodes run RabbitMQ. Violations are then counted instead of failing the
	// test.
	isRabbitMQ bool
}

// TestFaults makes queue leaders fail under load. No confirmed message may be lost, none may be
// delivered twice without the redelivered flag, and none may be invented. After a failure all replicas
// must be equal. With MIRROR_STALL_MS, no client that uses only healthy nodes may stall for that long.
// Streams are under load too, and so are queues with keys, groups and decisions; see streamLoad and shop.
func TestFaults(t *testing.T) {
	seed := testseed.Value()
	rounds := int(node.Setting(t, "MIRROR_FAULTS", defaultFaults))
	messages := int(node.Setting(t, "MIRROR_MESSAGES", 0))
	t.Logf("TEST_SEED=%d MIRROR_FAULTS=%d MIRROR_MESSAGES=%d", seed, rounds, messages)
	random := rand.New(rand.NewPCG(seed, 0))
	s := newScenario(t)
	s.load.start(t.Context())
	for _, q := range s.load.queues {
		s.load.consumer(q, false, s.load.record)
	}
	enough := func() bool { return s.load.ledger.Totals().Confirmed >= messages }
	if !s.isRabbitMQ { // RabbitMQ does not guarantee safe dead-lettering here
		orders := int(node.Setting(t, "MIRROR_ORDERS", 0))
		shop := s.startShop(s.load.rate)
		defer shop.close()
		enough = func() bool {
			acked, _ := shop.count()
			return acked >= orders && s.load.ledger.Totals().Confirmed >= messages
		}
		pipeline := s.startPipeline(t.Context())
		defer func() {
			pipeline.stop()
			pipeline.ledger.ReportLost()
			t.Logf("%d confirmed messages went through dead-lettering and transactions", pipeline.ledger.Totals().Confirmed)
		}()
		defer s.startStreams()()
	}
	defer s.startBystanders()()
	var stats outcomes
	defer func() {
		s.load.stop()
		s.load.ledger.ReportLost()
		t.Logf("%v\n%v", s.load.ledger, stats)
		s.logMissing()
	}()
	limit := time.Duration(node.Setting(t, "MIRROR_STALL_MS", 0)) * time.Millisecond
	if limit > 0 {
		stats = append(stats, s.inject(0, &control, s.load.queues[0], 1))
	}
	var tooLong []string
	for i := 1; (i <= rounds || !enough()) && !t.Failed(); i++ {
		began, q := time.Now(), s.load.queues[random.IntN(len(s.load.queues))]
		f := s.choose(random)
		o := s.inject(i, f, q, 1+random.IntN(2))
		if !s.isRabbitMQ && random.IntN(4) > 0 { // otherwise the next failure follows immediately
			s.compareReplicas()
		}
		o.took = time.Since(began)
		stats = append(stats, o)
		if limit > 0 && o.stalls[unexposed].took >= limit && !f.alarms && !s.isRabbitMQ {
			tooLong = append(tooLong, fmt.Sprintf("%d: %s: %v", i, f.name, o.stalls[unexposed]))
		}
	}
	if s.isRabbitMQ {
		t.Logf("%d of %d unconsumed messages remain", s.keptLeft(), kept)
	}
	if len(stats.moved()) == 0 && rounds >= len(failures) && !t.Failed() && os.Getenv("MIRROR_ONLY") == "" {
		t.Error("no fault has changed a leader: the run proves nothing")
	}
	if len(tooLong) > 0 {
		t.Errorf("clients that use only healthy nodes stalled for %v or more:\n%s", limit, strings.Join(tooLong, "\n"))
	}
}

// logMissing logs queue lengths, to distinguish lost messages from undelivered ones. It asks every
// node, because the cluster may have split.
func (s *scenario) logMissing() {
	for _, q := range s.load.queues {
		missing := s.load.ledger.Missing(q)
		if missing == 0 {
			continue
		}
		for i, n := range s.Nodes {
			answer, err := request(s.t, n, http.MethodGet, "/api/queues/%2F/"+q+"?columns=messages,node,state", "", 10*time.Second)
			if err != nil {
				answer = []byte(err.Error())
			}
			s.t.Logf("%d messages of %s have not come; n%d says %s", missing, q, i+1, answer)
		}
	}
}

// newScenario starts the cluster and declares its queues.
func newScenario(t *testing.T) *scenario {
	t.Helper()
	s := &scenario{Cluster: faults.OnNetwork[server](t, 4), t: t, isRabbitMQ: os.Getenv("MIRROR_BROKER") == "rabbitmq"}
	if s.isRabbitMQ && s.Network == nil {
		t.Skip("RabbitMQ's nodes need hosts of their own")
	}
	report := t.Errorf
	if s.isRabbitMQ {
		s.Nodes, report = newRabbits(t, s.Hosts[:3]), t.Logf
	} else {
		s.start(s.Hosts)
	}
	s.load = &load{t: t, nodes: s.Nodes[:3:3], ledger: ledger.New(report, ledger.InOrder|ledger.RepeatsFlagged), queues: []string{"ha.0", "ha.1", "ha.2"}, backlog: 100_000}
	s.load.rate = int(node.Setting(t, "MIRROR_RATE", 0))
	if !s.isRabbitMQ {
		s.putPolicy(cmp.Or(os.Getenv("MIRROR_POLICY"), mirrorAll))
	}
	for i, q := range s.queues() {
		s.declare(q, i%len(s.Nodes), true)
	}
	s.fillKept()
	return s
}

// declare declares a durable queue on a node. A replicated queue is a quorum queue on RabbitMQ, and
// needs a policy on amqpd.
func (s *scenario) declare(queue string, node int, replicated bool) {
	s.t.Helper()
	arguments := ""
	if replicated && s.isRabbitMQ { // by default it drops a message after 20 deliveries
		arguments = `"x-queue-type":"quorum","x-delivery-limit":-1`
	}
	s.ask(http.MethodPut, "/api/queues/%2F/"+queue, fmt.Sprintf(`{"durable":true,"node":%q,"arguments":{%s}}`, s.Nodes[node].Name(), arguments))
}

// start starts the amqpd nodes, each on its own disk if possible. The node on the last host is the
// guest and is not started yet.
func (s *scenario) start(hosts []node.Host) {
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
		n := amqpdServer{c.Add(s.data[i], "--cluster-expect", "3"), "amqpd@n" + strconv.Itoa(i+1)}
		if i == len(hosts)-1 {
			s.guest = n
			break
		}
		s.Nodes = append(s.Nodes, n)
		n.Launch()
	}
	for _, n := range s.Nodes {
		n.AwaitReady()
	}
	must.Eventually(s.t, "all nodes vote", func() bool { // until then, one failure can cost the quorum
		return strings.Count(s.ask(http.MethodGet, "/api/cluster", ""), `"voter":true`) == len(s.Nodes)
	})
}

// queues returns the queues of the load and keptQueue.
func (s *scenario) queues() []string {
	return append(s.load.queues[:len(s.load.queues):len(s.load.queues)], keptQueue)
}

// choose picks a random failure that this environment supports.
func (s *scenario) choose(random *rand.Rand) *failure {
	s.t.Helper()
	only := os.Getenv("MIRROR_ONLY")
	var possible []*failure
	for i, f := range failures {
		if _, err := exec.LookPath(f.program); f.program != "" && err != nil {
			continue
		}
		if (only == "" || slices.Contains(strings.Split(only, "|"), f.name)) &&
			(!f.cuts || s.Network != nil) && (!f.fills || s.disks) && (!f.amqpdOnly || !s.isRabbitMQ) {
			possible = append(possible, &failures[i])
		}
	}
	if len(possible) == 0 {
		s.t.Fatalf("no failure %q is possible here", only)
	}
	if len(s.deck) == 0 { // every kind comes once before any comes again
		s.deck = random.Perm(len(possible))
	}
	f := possible[s.deck[0]]
	s.deck = s.deck[1:]
	return f
}

// inject applies a failure to a queue's leader, repairs it, and waits until all queues confirm
// messages again.
func (s *scenario) inject(number int, f *failure, queue string, other int) outcome {
	s.t.Helper()
	onlyKills := os.Getenv("MIRROR_ONLY") == killed // that run measures failovers of a healthy cluster
	if onlyKills && !s.isRabbitMQ {
		// Every other kill hits the Raft leader.
		s.awaitInSync(len(s.Nodes), queue)
		s.moveLead(queue, s.Nodes[(s.raftLeader()+number%2*other)%3].Name())
	}
	if f.needsSync || onlyKills {
		s.awaitAllInSync()
	}
	stalls := s.watchBystanders()
	leader := s.leaderOf(queue)
	other = (leader + other) % 3
	o := outcome{kind: f.name, ledRaft: !s.isRabbitMQ && s.raftLeader() == leader}
	if s.sick = []int{leader}; f.sick != nil {
		s.sick = f.sick(s, leader, other)
	}
	healthy := slices.DeleteFunc([]int{0, 1, 2}, func(i int) bool { return slices.Contains(s.sick, i) })
	began := time.Now()
	f.strike(s, leader, other)
	resumed, answered := s.load.resumed(queue, healthy)
	now := leader
	switch {
	case answered:
		time.Sleep(f.lasts - time.Since(began))
		now = s.leaderOf(queue)
	case s.isRabbitMQ:
		resumed = time.Now()
	default:
		s.t.Fatalf("n%d %s: publishers to %s get no confirms: %v", leader+1, f.name, queue, s.load.ledger)
	}
	o.wait, o.moved = resumed.Sub(began), now != leader
	if f.heal != nil {
		f.heal(s, leader)
	}
	s.Heal()
	s.t.Logf("%d: n%d (Raft leader: %t) %s, then n%d leads %s; confirms came after %v; %v",
		number, leader+1, o.ledRaft, f.name, now+1, queue, o.wait.Round(time.Millisecond), s.load.ledger)
	if !o.moved && !f.stays && !s.isRabbitMQ {
		s.t.Error("the queue's leader did not change")
	}
	s.awaitRecovery()
	o.stalls, o.took = stalls(s.sick), time.Since(began)
	s.t.Logf("%d: longest stalls: healthy queues %v; with a sick mirror %v; %v", number, o.stalls[unexposed], o.stalls[sickMirror], o.stalls[defining])
	return o
}

// awaitAllInSync waits until all replicas of all queues are in sync.
func (s *scenario) awaitAllInSync() {
	s.t.Helper()
	s.awaitInSync(len(s.Nodes), s.queues()...)
	if !s.isRabbitMQ {
		s.awaitPipelineInSync()
	}
	for _, l := range s.streams {
		s.awaitStreamInSync(l.name)
	}
}

// awaitRecovery waits until all queues of the load confirm messages.
func (s *scenario) awaitRecovery() {
	s.t.Helper()
	for _, q := range s.load.queues {
		if s.load.progress(q) {
			continue
		}
		if s.isRabbitMQ {
			s.t.Logf("%s did not recover: restarting all nodes", q)
			node.KillAll(s.Nodes)
		}
		if !s.isRabbitMQ || !s.load.progress(q) {
			s.t.Fatalf("publishers to %s get no confirms after the repair: %v", q, s.load.ledger)
		}
	}
	s.awaitStreams()
}
