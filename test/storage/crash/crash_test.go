package crash

import (
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/plumbing/testseed"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

var amqpd *node.Binary

func TestMain(m *testing.M) { os.Exit(node.Main(m, &amqpd)) }

// The queues of the load, all durable.
const (
	pairA  = "pair.a" // transactions publish to both pairA and pairB
	pairB  = "pair.b"
	inbox  = "inbox"  // source of transactional moves
	outbox = "outbox" // destination of transactional moves
	fading = "fading" // per-message TTL; dead-letters to dying
	dying  = "dying"  // queue TTL; dead-letters to graves
	graves = "graves"
	late   = "late"   // receives messages from the exchange later
	ranked = "ranked" // a priority queue
	voted  = "voted"  // a quorum queue
	purged = "purged"
	reborn = "reborn" // repeatedly deleted and declared, so it may be absent

	later = "later" // the delayed-message exchange

	ttl     = 100 // TTL of dying and maximum TTL in fading, in ms
	delay   = 300 // maximum delay, in ms
	highest = 4   // maximum priority
)

// plain lists the ordinary queues. All have publishers, and all but the first have a consumer.
var plain = []string{"plain.0", "plain.1", "plain.2"}

// defaultRounds is the number of crashes if CRASH_ROUNDS is not set.
const defaultRounds = 6

// segmentSize is small so that the message store uses many segments. Indexing, compaction and deletion
// of segments then happen between and during crashes.
const segmentSize = "256KiB"

// harness holds the node under test and the clients' ledger.
type harness struct {
	t      *testing.T
	node   *node.Node
	random *rand.Rand
	ledger *ledger

	leftCopies map[placedEntry]int // the copies of each message that the previous audit has left in the queues
}

// queues lists the queues that always exist.
func (w *harness) queues() []string {
	return append([]string{pairA, pairB, inbox, outbox, fading, dying, graves, late, ranked, voted, purged}, plain...)
}

func TestCrash_Ledger(t *testing.T) {
	seed := testseed.Value()
	rounds := int(node.Setting(t, "CRASH_ROUNDS", defaultRounds))
	t.Logf("TEST_SEED=%d CRASH_ROUNDS=%d", seed, rounds)
	w := &harness{t: t, node: amqpd.Start(t, "--log-level", "info", "--segment-size", segmentSize), random: rand.New(rand.NewPCG(seed, 0)), ledger: newLedger(t)}
	w.declare()
	for i := 1; i <= rounds && !t.Failed(); i++ {
		clean := w.random.IntN(5) == 0
		r := w.start(i)
		<-r.enough
		if clean {
			r.stop()
			w.node.Stop()
		} else {
			w.node.Kill()
			r.stop()
		}
		flags := w.flags()
		w.node.SetFlags(flags...)
		w.node.Restart()
		w.audit(clean)
		t.Logf("round %d: clean stop %v, then sync %s; %v", i, clean, flags[len(flags)-1], w.ledger)
	}
}

// arguments holds the declare arguments, by queue.
var arguments = map[string]amqp.Table{
	fading: {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": dying},
	dying:  {"x-message-ttl": ttl, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": graves},
	ranked: {"x-max-priority": highest},
	voted:  {"x-queue-type": "quorum"},
}

// declare declares the queues and the delayed-message exchange.
func (w *harness) declare() {
	w.t.Helper()
	ch := w.node.Channel()
	for _, q := range w.queues() {
		queue(w.t, ch, q, true, false, arguments[q])
	}
	must.OK(w.t, ch.ExchangeDeclare(later, "x-delayed-message", true, false, false, false, amqp.Table{"x-delayed-type": "direct"}))
	must.OK(w.t, ch.QueueBind(late, late, later, false, nil))
}

// flags returns the flags for the node's next start, with a random sync mode. A process crash must
// lose nothing in any mode.
func (w *harness) flags() []string {
	modes := []string{"always", "always", "interval", "os"}
	return []string{"--log-level", "info", "--segment-size", segmentSize, "--sync", modes[w.random.IntN(len(modes))]}
}

// round is the load between two crashes.
type round struct {
	*harness
	number    int
	published atomic.Int64
	target    int64         // number of publishes after which the round ends
	enough    chan struct{} // closed when target is reached
	stopped   chan struct{} // closed to stop the workers
	workers   sync.WaitGroup
}

// start starts the workers of a round.
func (w *harness) start(number int) *round {
	r := &round{harness: w, number: number, target: 200 + w.random.Int64N(4000), enough: make(chan struct{}), stopped: make(chan struct{})}
	for _, q := range plain {
		r.work("first."+q, publisher(q))
		r.work("second."+q, publisher(q))
	}
	r.work("consumer.1", consumer(plain[1]))
	r.work("consumer.2", consumer(plain[2]))
	r.work("pairs", pairs)
	r.work("feeder", publisher(inbox))
	r.work("mover", mover)
	r.work("mortal", publisher(dying))
	r.work("fader", publisher(fading))
	r.work("delayer", publisher(late))
	r.work("ranker", publisher(ranked))
	r.work("second.ranker", publisher(ranked))
	r.work("consumer.ranked", consumer(ranked))
	r.work("voter", publisher(voted))
	r.work("consumer.voted", consumer(voted))
	r.work("purger", purger)
	r.work("phoenix", redeclarer)
	return r
}

// work starts a worker with its own connection and a unique name.
func (r *round) work(name string, do func(*worker)) {
	w := &worker{round: r, name: fmt.Sprintf("%s.%d", name, r.number), random: rand.New(rand.NewPCG(r.random.Uint64(), 1))}
	w.ch = r.node.Channel()
	r.workers.Go(func() { do(w) })
}

// count counts a publish.
func (r *round) count() {
	if r.published.Add(1) == r.target {
		close(r.enough)
	}
}

// running reports whether the round is still running.
func (r *round) running() bool {
	select {
	case <-r.stopped:
		return false
	default:
		return true
	}
}

// stop ends the workers and waits for them.
func (r *round) stop() {
	close(r.stopped)
	r.workers.Wait()
}
