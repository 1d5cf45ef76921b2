package powercut

import (
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/testseed"
	"amqpd/store"
	"amqpd/test/internal/must"
	nodes "amqpd/test/node"
)

// streamArguments lists the streams. Small segments keep the mover and retention busy.
var streamArguments = map[string]amqp.Table{
	"tail":    {},
	"moved":   {"x-stream-max-segment-size-bytes": 6000},
	"trimmed": {"x-stream-max-segment-size-bytes": 4000, "x-max-length-bytes": 15_000},
}

// streamHistory is what the clients of the streams know. A fanout exchange gives each message to all
// streams. The named producer sends "named/N", and the other one a transaction for each "tx/RUN/N".
type streamHistory struct {
	t      testing.TB
	ledger *ledger // only its clock and its lock are used
	filler int     // bytes that "tail" gets with each few messages, to make it a busy stream

	confirmed map[string]moment // by message
	seen      map[streamPlace]sighting
}

type streamPlace struct {
	stream string
	offset int64
}

type sighting struct {
	id string
	at moment
}

// TestPowerCut_Streams checks that no confirmed message is lost, no offset that was delivered gets
// another message, and a named producer that repeats its unconfirmed messages makes no duplicate.
func TestPowerCut_Streams(t *testing.T) {
	first := testseed.Value()
	for seed := first; seed < first+nodes.Setting(t, "POWERCUT_ROUNDS", 1); seed++ {
		t.Run(fmt.Sprint("TEST_SEED=", seed), func(t *testing.T) {
			cutStreams(t, seed, 3, 0, nil)
			cutStreams(t, seed, 1, 300_000, nil)
		})
	}
}

func TestPowerCut_NoticesUnsyncedSegments(t *testing.T) {
	for seed := range uint64(20) {
		f := &failureRecorder{TB: t}
		if cutStreams(f, seed, 1, 0, func(name string) bool { return strings.HasSuffix(name, ".seg") }); f.Failed() {
			t.Logf("seed %d: %s", seed, f.first())
			return
		}
	}
	t.Error("no audit failed")
}

// cutStreams runs the broker several times, each time on the last image of the run before.
func cutStreams(t testing.TB, seed uint64, runs, filler int, forgets func(string) bool) {
	random := rand.New(rand.NewPCG(seed, 2))
	h := &streamHistory{t: t, filler: filler, ledger: newLedger(), confirmed: map[string]moment{}, seen: map[streamPlace]sighting{}}
	last := &image{disk: disk.NewMemoryFS()}
	for run := 0; run < runs && !t.Failed(); run++ {
		var images []*image
		c := &cutter{ledger: h.ledger, disk: last.disk, random: random, every: 25, onImage: func(i *image) { images = append(images, i) }}
		var drive disk.FS = last.disk
		if forgets != nil {
			drive = &forgetfulFS{last.disk, forgets}
		}
		var busy atomic.Bool
		n := h.start(&disk.FaultyFS{FS: drive, Before: func(op disk.Op) error {
			if filler > 0 && !busy.Load() && isDirectSync(op) {
				busy.Store(true)
			}
			return c.before(op)
		}})
		next := h.forgetAfter(last.at.from)
		stop := h.load(n, run, next)
		if filler > 0 {
			must.Eventually(t, "a stream is busy", busy.Load)
		}
		<-c.arm(8)
		last = c.last(int(seed+uint64(run)) % len(choices))
		stop()
		n.stop()
		for _, i := range append(images, &image{disk: last.disk.Kill(), at: last.at, how: last.how}) {
			h.check(i)
		}
	}
}

func (h *streamHistory) start(drive disk.FS) *node {
	n, err := start(h.t, drive, store.SyncAlways)
	if err != nil {
		h.t.Fatal(err)
	}
	return n
}

// forgetAfter drops what the clients learned after a power cut, and returns the named producer's first
// unconfirmed number.
func (h *streamHistory) forgetAfter(cut moment) (next int) {
	for id, at := range h.confirmed {
		if !at.by(cut) {
			delete(h.confirmed, id)
		}
	}
	for place, s := range h.seen {
		if !s.at.by(cut) {
			delete(h.seen, place)
		}
	}
	for h.confirmed[fmt.Sprint("named/", next)] != 0 {
		next++
	}
	return next
}

func (h *streamHistory) note(change func(now moment)) {
	now := h.ledger.now()
	h.ledger.mu.Lock()
	defer h.ledger.mu.Unlock()
	change(now)
}

// load declares the streams and starts the clients, which run until stop is called.
func (h *streamHistory) load(n *node, run, next int) (stop func()) {
	conn, named := n.channel()
	channel := func() *amqp.Channel {
		ch, err := conn.Channel()
		must.OK(h.t, err)
		return ch
	}
	var clients sync.WaitGroup
	for name, arguments := range streamArguments {
		_, err := named.QueueDeclare(name, true, false, false, false, with(arguments, "x-queue-type", "stream"))
		must.OK(h.t, err)
		must.OK(h.t, named.QueueBind(name, "", "amq.fanout", false, nil))
		deliveries := h.consume(channel(), name, amqp.Table{"x-stream-offset": "first", "x-stream-group": "group"})
		clients.Go(func() {
			for d := range deliveries {
				h.note(func(now moment) {
					if place := (streamPlace{name, d.Headers["x-stream-offset"].(int64)}); h.seen[place].at == 0 {
						h.seen[place] = sighting{d.MessageId, now}
					}
				})
				_ = d.Ack(false)
			}
		})
	}
	tx := channel()
	must.OK(h.t, tx.Tx())
	must.OK(h.t, named.Confirm(false))
	clients.Go(func() {
		for i := 0; ; i++ {
			id := fmt.Sprint("tx/", run, "/", i)
			if tx.Publish("amq.fanout", "", false, false, amqp.Publishing{MessageId: id, Body: body(id)}) != nil || tx.TxCommit() != nil {
				return
			}
			h.note(func(now moment) { h.confirmed[id] = now })
		}
	})
	clients.Go(func() { h.produce(named, next) })
	return func() {
		_ = conn.Close()
		clients.Wait()
	}
}

// produce publishes the named producer's messages, a few at a time, until the channel closes.
func (h *streamHistory) produce(ch *amqp.Channel, next int) {
	for {
		confirms := map[string]*amqp.DeferredConfirmation{}
		if h.filler > 0 && ch.Publish("", "tail", false, false, amqp.Publishing{MessageId: "filler", Body: make([]byte, h.filler)}) != nil {
			return
		}
		for range 1 + next%4 {
			id := fmt.Sprint("named/", next)
			c, err := ch.PublishWithDeferredConfirm("amq.fanout", "", false, false, amqp.Publishing{
				MessageId: id, Body: body(id), Headers: amqp.Table{"x-stream-producer": "named", "x-stream-sequence": next},
			})
			if err != nil {
				return
			}
			confirms[id], next = c, next+1
		}
		for id, c := range confirms {
			if c.Wait() {
				h.note(func(now moment) { h.confirmed[id] = now })
			}
		}
	}
}

func (h *streamHistory) consume(ch *amqp.Channel, stream string, arguments amqp.Table) <-chan amqp.Delivery {
	must.OK(h.t, ch.Qos(10_000, 0, false))
	deliveries, err := ch.Consume(stream, "", false, false, false, false, arguments)
	must.OK(h.t, err)
	return deliveries
}

// check opens an image and audits it. After a failed sync, a broker first writes more to it, and only
// then the power is cut.
func (h *streamHistory) check(i *image) {
	if i.failed {
		n := h.start(i.disk)
		conn, ch := n.channel()
		must.OK(h.t, ch.Tx())
		for range 2 { // the second begins a segment, so the one before is synced
			must.OK(h.t, ch.Publish("", "moved", false, false, amqp.Publishing{MessageId: "filler", Body: make([]byte, 7000)}))
			must.OK(h.t, ch.TxCommit())
		}
		_ = conn.Close()
		n.stop()
		i.disk = i.disk.Crash(func(int) int { return 0 })
	}
	n := h.start(i.disk)
	defer n.stop()
	has := map[string]map[string]bool{}
	for name := range streamArguments {
		has[name] = h.audit(n, name, i)
	}
	for id := range has["tail"] {
		if strings.HasPrefix(id, "tx/") && !has["moved"][id] {
			h.t.Errorf("%s: the transaction %s is in one stream only", i.how, id)
		}
	}
	for id, at := range h.confirmed {
		if at.by(i.at.from) && (!has["tail"][id] || !has["moved"][id]) {
			h.t.Errorf("%s: %s was confirmed and is lost", i.how, id)
		}
	}
}

// audit reads a stream up to a marker that it publishes, and returns the messages.
func (h *streamHistory) audit(n *node, stream string, i *image) map[string]bool {
	conn, ch := n.channel()
	defer conn.Close()
	tracking, _ := n.StreamTracking("/", stream, time.Time{})
	deliveries := h.consume(ch, stream, amqp.Table{"x-stream-offset": "first"})
	must.OK(h.t, ch.Publish("", stream, false, false, amqp.Publishing{MessageId: "marker"}))
	has, next, named := map[string]bool{}, int64(0), -1
	for d := range deliveries {
		offset := d.Headers["x-stream-offset"].(int64)
		overtaken := stream == "trimmed" && offset > next && offset < 1<<40
		if s := h.seen[streamPlace{stream, offset}]; offset != next && !overtaken || s.at.by(i.at.from) && s.id != d.MessageId {
			h.t.Errorf("%s: %s has %s at offset %d; want offset %d, where a consumer got %q", i.how, stream, d.MessageId, offset, next, s.id)
		}
		if overtaken { // also up to the marker, which lets retention remove a large last message
			named = -1
		}
		next = offset + 1
		if d.MessageId == "marker" {
			break
		}
		if number := 0; strings.HasPrefix(d.MessageId, "named/") {
			if _, _ = fmt.Sscanf(d.MessageId, "named/%d", &number); number != named+1 && (named >= 0 || stream != "trimmed") {
				h.t.Errorf("%s: %s has %s after number %d", i.how, stream, d.MessageId, named)
			}
			named = number
		}
		if has[d.MessageId] = true; d.MessageId != "filler" && string(d.Body) != string(body(d.MessageId)) {
			h.t.Errorf("%s: %s has another body for %s", i.how, stream, d.MessageId)
		}
	}
	if sequence, known := tracking.Producers["named"]; named >= 0 && (!known || sequence != uint64(named)) {
		h.t.Errorf("%s: %s has the sequence %d, but its last message is number %d", i.how, stream, sequence, named)
	}
	for _, o := range tracking.Groups {
		if o.Stored && o.Offset >= next-1 {
			h.t.Errorf("%s: %s has stored the offset %d, but ends before %d", i.how, stream, o.Offset, next-1)
		}
	}
	return has
}

// isDirectSync reports whether op makes the direct records of a busy stream durable. No client can see those, but only they make
// the store's committer sync a file of a stream.
func isDirectSync(op disk.Op) bool {
	return op.Kind == disk.OpSync && strings.Contains(string(debug.Stack()), "flushOutside")
}
