package ageing

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/mixed"
	"amqpd/test/internal/must"
	"amqpd/test/internal/system"
	"amqpd/test/node"
)

var amqpd *node.Binary

func TestMain(m *testing.M) { os.Exit(node.Main(m, &amqpd)) }

var flags = []string{
	"--segment-size=64KiB", "--password-hashing=rabbit_password_hashing_sha256",
	"--consumer-timeout=0", "--mqtt-listen=127.0.0.1:0", "--stomp-listen=127.0.0.1:0",
}

// sampleRounds is the length of the default run.
const sampleRounds = 40

// run is one node or cluster under load.
type run struct {
	t      *testing.T
	random *rand.Rand
	shape  shape
	nodes  []*node.Node
	// own is connected to the first node, which leads the lasting queues, and other to the second if there is one.
	own, other  *amqp.Channel
	mqtt, stomp string // addresses
	rounds      int    // so far
}

func TestAgeing(t *testing.T) {
	system.NeedsProc(t)
	first := node.Setting(t, "AGEING_FIRST_SEED", 0)
	for _, size := range []int{1, 3} {
		for i := range node.Setting(t, "AGEING_SEEDS", 1) {
			t.Run(fmt.Sprintf("nodes=%d,seed=%d", size, first+i), func(t *testing.T) {
				t.Parallel()
				age(t, size, first+i)
			})
		}
	}
}

// age runs one seed. The seeds 0 to 3 have each shape and each set of obstacles, and 0 to 15 all their combinations.
func age(t *testing.T, size int, seed uint64) {
	rounds := int(node.Setting(t, "AGEING_ROUNDS", sampleRounds))
	obstacles := (seed + seed/4) % 4
	held, away := obstacles < 2, size > 1 && obstacles%2 == 0
	r := &run{t: t, random: rand.New(rand.NewPCG(seed, 0)), shape: shapes[seed%4]}
	t.Logf("load: %s; upgrade held: %t; a node away: %t", r.shape.name, held, away)
	r.start(size, held)
	r.declare()
	r.advance(rounds / 10)
	var young []counts
	for _, n := range r.nodes {
		young = append(young, count(t, n))
	}
	present, last := r.nodes, r.nodes[size-1]
	if away {
		last.Stop()
		present = present[:size-1]
	}
	r.advance(rounds / 10)
	r.churnManyQueues()
	r.advance(rounds - r.rounds)
	for i, n := range present {
		// Statistics and tombstones outlast their objects by minutes, which only a long run waits for.
		r.awaitYoung(fmt.Sprint("node ", i+1), n, young[i], rounds > sampleRounds)
	}
	if !away {
		last.Stop()
	}
	last.Restart()
	r.own = confirming(t, r.nodes[0])
	r.awaitYoung("after a restart", last, young[size-1], true)
	old, _, err := r.own.Get("old", true)
	must.OK(t, err)
	must.Equal(t, len(old.Body), len(small.Body))
}

// start starts the nodes. An upgrade can be held only on the data of the last release.
func (r *run) start(size int, held bool) {
	binary := amqpd
	if held {
		binary = mixed.Release(r.t)
	}
	if size == 1 {
		r.nodes = []*node.Node{binary.Start(r.t, flags...)}
	} else {
		r.nodes = binary.StartCluster(r.t, size, flags...).Nodes
	}
	if held {
		for _, n := range r.nodes {
			n.Stop()
			n.SetBinary(amqpd)
			n.SetEnv("AMQPD_HOLD_UPGRADE=true")
			n.Restart()
		}
		r.nodes[size-1].AwaitLog("the upgrade is held")
	}
	r.own, r.other = confirming(r.t, r.nodes[0]), confirming(r.t, r.nodes[1%size])
	r.mqtt, r.stomp = r.nodes[0].Listener("mqtt"), r.nodes[0].Listener("stomp")
	r.nodes[0].Ask(http.MethodPut, "/api/policies/%2F/mirrored", `{"pattern": "^(old|work|parked|mirrored)", "definition": {"ha-mode": "all"}}`)
}

// advance runs some rounds.
func (r *run) advance(rounds int) {
	for range rounds {
		r.load()
		name := fmt.Sprint("n", r.rounds, strings.Repeat("x", r.random.IntN(20)))
		r.churnQueue(name)
		churns[r.rounds%len(churns)](r, name)
		if r.rounds%50 == 0 { // a cluster takes a second to start one
			r.churnShovel(name)
		}
		r.rounds++
	}
}

func confirming(t *testing.T, n *node.Node) *amqp.Channel {
	ch := n.Channel()
	must.OK(t, ch.Confirm(false))
	return ch
}
