package broker

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/disk"
	"amqpd/internal/policy"
	"amqpd/queue"
)

// hangingDisk is a file system whose reads of the first log segment hang while it is on.
type hangingDisk struct {
	on      atomic.Bool
	failing atomic.Bool  // they fail instead
	denied  atomic.Int32 // so many are refused first
	waiting atomic.Int32
	over    chan struct{}
	resume  func()
}

const coldMessages = 150

func openHanging(t *testing.T, o Options) (*Broker, *hangingDisk) {
	h := &hangingDisk{over: make(chan struct{})}
	h.resume = sync.OnceFunc(func() { close(h.over) })
	o.DataDir, o.SegmentSize = "data", 1<<20
	o.FS = &disk.FaultyFS{FS: disk.NewMemoryFS(), Before: func(op disk.Op) error {
		if h.on.Load() && op.Kind == disk.OpRead && strings.HasSuffix(op.Name, "01.log") {
			h.waiting.Add(1)
			if h.denied.Add(-1) >= 0 {
				return syscall.EACCES
			}
			if h.failing.Load() {
				return syscall.EIO
			}
			<-h.over
		}
		return nil
	}}
	b := open(t, o)
	t.Cleanup(h.resume)
	t.Cleanup(func() { h.on.Store(false) })
	return b, h
}

// fail takes all messages out of memory, and makes their reads fail.
func (h *hangingDisk) fail(b *Broker) {
	b.store.Release(b.store.PutDurable(make([]byte, 300<<10), nil, nil)) // the log's last chunk stays in memory
	awaitLog(b)
	h.failing.Store(true)
	h.on.Store(true)
	b.store.ReleaseMemory()
}

// startCold returns a broker whose queue "q" has coldMessages on a hanging disk. Message i has the properties of(i).
func startCold(t *testing.T, o Options, args amqp.Table, of func(i int) *amqp.PropertyList) (*Broker, *hangingDisk) {
	b, h := openHanging(t, o)
	k := dial(t, b).guest()
	k.durable(1, "dead", nil)
	k.durable(1, "filler", nil)
	k.durable(1, "q", append(lettersTo("dead"), args...))
	wantNacked(t, k.burst("q", interval(0, coldMessages), of), nil)
	k.publish(1, "", "filler", persistent, strings.Repeat("x", 300<<10)) // the log's last chunk stays in memory
	k.bye()
	awaitLog(b)
	h.on.Store(true)
	b.store.ReleaseMemory()
	return b, h
}

func persistentOnly(int) *amqp.PropertyList { return persistent }

// othersGoOn waits for a read to hang. It then uses the cold queue's lock, the committer and the timers.
func (h *hangingDisk) othersGoOn(t *testing.T, b *Broker) {
	eventually(t, "a read hangs", func() bool { return h.waiting.Load() > 0 })
	k := dial(t, b).guest()
	k.durable(1, "due", nil)
	k.durable(1, "retry", append(lettersTo("due"), fields("x-message-ttl", 1)...))
	for _, name := range []string{"q", "retry"} {
		wantNacked(t, k.burst(name, []int{coldMessages}, persistentOnly), nil)
	}
	k.awaitGet(1, "due")
	b.Queue("/", "q")
	k.bye()
	h.resume()
}

func (k *client) wantDeliveries(numbers []int) {
	k.t.Helper()
	for _, i := range numbers {
		if d := k.deliver(1); d.body != strconv.Itoa(i) {
			k.t.Fatalf("got %q, want %d", d.body, i)
		}
	}
}

// A read that hangs holds up only those who need the message, and they get it in order afterwards.
func TestColdReads_BlockNobodyElse(t *testing.T) {
	t.Parallel()
	consume := func(_ *Broker, k *client) { k.consume(1, "q", false) }
	for name, row := range map[string]struct {
		args  amqp.Table
		of    func(i int) *amqp.PropertyList
		start func(b *Broker, k *client)
	}{
		"deliveries": {nil, persistentOnly, consume},
		"quorum":     {replicated(nil), persistentOnly, consume},
		"full":       {fields("x-max-length", coldMessages), persistentOnly, consume},
		"priorities": {fields("x-max-priority", 9), func(i int) *amqp.PropertyList {
			return &amqp.PropertyList{DeliveryMode: 2, Priority: uint8(9 - i/20)}
		}, consume},
		"expiry": {nil, func(i int) *amqp.PropertyList {
			return &amqp.PropertyList{DeliveryMode: 2, Expiration: []string{"", "1"}[min(i, 1)]}
		}, func(b *Broker, k *client) {
			k.consume(1, "dead", true)
			put(k.t, b, limitPolicy(coldMessages-1)) // the others expire behind the first
		}},
		"overflow": {nil, persistentOnly, func(b *Broker, k *client) {
			k.consume(1, "dead", true)
			put(k.t, b, limitPolicy(0))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			b, h := startCold(t, Options{}, row.args, row.of)
			k := dial(t, b).guest()
			row.start(b, k)
			h.othersGoOn(t, b)
			k.wantDeliveries(interval(0, coldMessages))
		})
	}
}

// While reads fail, a queue waits and says why. Nothing is lost or reordered.
func TestColdReads_FailingDisk(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		args  amqp.Table
		from  string
		noAck bool
	}{
		"acknowledged": {nil, "q", false}, "automatic": {nil, "q", true}, "quorum": {replicated(nil), "q", true},
		"dead letters": {nil, "dead", true},
	} {
		t.Run(name, func(t *testing.T) {
			b, h := startCold(t, Options{}, row.args, persistentOnly)
			h.failing.Store(true)
			k := dial(t, b).guest()
			k.consume(1, row.from, row.noAck)
			if row.from == "dead" {
				put(t, b, limitPolicy(0))
			} else {
				eventually(t, "the queue shows the error", func() bool { v, _ := b.Queue("/", "q"); return v.ReadError != "" })
			}
			h.othersGoOn(t, b)
			h.on.Store(false)
			k.wantDeliveries(interval(0, coldMessages+1))
			if v, _ := b.Queue("/", "q"); v.ReadError != "" || b.DamagedMessages() > 0 {
				t.Errorf("%d messages are damaged; error %q", b.DamagedMessages(), v.ReadError)
			}
		})
	}
}

func limitPolicy(n int) meta.Command {
	return meta.PutPolicy{Policy: meta.Policy{
		Vhost: "/", Name: "limit", Pattern: "^q$", ApplyTo: "queues", Definition: policy.Definition{"max-length": int64(n)},
	}}
}

func TestColdReads_GetAndBrowse(t *testing.T) {
	t.Parallel()
	b, h := startCold(t, Options{}, nil, persistentOnly)
	a, err := b.As(Actor{User: "guest", Via: "http"}, "/")
	if err != nil {
		t.Fatal(err)
	}
	var clients sync.WaitGroup
	defer clients.Wait()
	clients.Go(func() {
		if page, err := a.Browse(BrowseQuery{Queue: "q", Limit: 10}); err != nil || len(page.Messages) != 10 {
			t.Errorf("browsed %d messages: %v", len(page.Messages), err)
		}
	})
	for range 3 {
		k := dial(t, b).guest()
		clients.Go(func() {
			for range coldMessages / 3 {
				if _, ok := k.get(1, "q", false); !ok {
					t.Error("the queue looks empty")
				}
			}
		})
	}
	eventually(t, "both read", func() bool { return h.waiting.Load() > 1 })
	h.othersGoOn(t, b)
}

func TestColdReads_ReplicaSync(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	b, h := startCold(t, Options{Join: w.join}, nil, persistentOnly)
	other := w.open(t, "amqpd@2", t.TempDir())
	k := dial(t, b).guest()
	k.durable(1, "warm", replicated(nil))
	inSync(t, b, "warm", 2)
	mirrorAll(t, b)
	eventually(t, "a read hangs", func() bool { return h.waiting.Load() > 0 })
	wantNacked(t, k.burst("warm", interval(0, 10), persistentOnly), nil)
	h.resume()
	inSync(t, b, "q", 2)
	handOver(t, b, other, "q")
	k.wantDrained(interval(0, coldMessages))
}

type gateFunc func() bool

func (f gateFunc) Take() bool { return f() }

// A message leaves memory for a failing disk after the queue has chosen it, when it is too late to stall.
func TestColdReads_DiskFailsDuringADelivery(t *testing.T) {
	t.Parallel()
	expiring := &amqp.PropertyList{DeliveryMode: 2, Expiration: "3600000"} // which does not pass through
	for _, noAck := range []bool{false, true} {
		for _, backlog := range []int{0, 4} {
			t.Run(fmt.Sprint(noAck, backlog), func(t *testing.T) {
				b, h := openHanging(t, Options{})
				k, publisher := dial(t, b).guest(), dial(t, b).guest()
				k.durable(1, "q", nil)
				k.consume(1, "q", noAck)
				q, chosen := b.queue("/", "q"), 0
				q.mu.Lock()
				for c := range q.core.EachConsumer {
					gate := c.Gate
					c.Gate = gateFunc(func() bool {
						if chosen+q.core.Ready() < backlog {
							return false
						}
						chosen++
						if chosen == max(backlog, 1) {
							h.fail(b)
						}
						return gate.Take()
					})
				}
				q.mu.Unlock()
				numbers := interval(0, max(backlog, 1))
				for _, i := range numbers {
					b.store.Release(b.store.PutDurable(make([]byte, 100<<10), nil, nil)) // spreads them over chunks
					publisher.publish(1, "", "q", expiring, strconv.Itoa(i))
					publisher.durable(1, "q", nil)
				}
				work := b.acquire()
				q.mu.Lock()
				q.core.Dispatch(work.now, &work.fx)
				work.perform(q)
				q.mu.Unlock()
				b.release(work)
				k.wantDeliveries(numbers)
			})
		}
	}
}

func TestColdReads_DiskFailsDuringAGet(t *testing.T) {
	t.Parallel()
	b, h := openHanging(t, Options{})
	k := dial(t, b).guest()
	k.durable(1, "q", nil)
	wantNacked(t, k.burst("q", []int{0}, persistentOnly), nil)
	q, work := b.queue("/", "q"), b.acquire()
	defer b.release(work)
	got := q.get(work, true, func(d queue.Delivery, _ int) bool {
		h.fail(b)
		_, ok := q.readForGet(work, &d, true)
		return ok
	})
	if !got {
		t.Error("the message is lost")
	}
}

// A leader drops a damaged message if no replica has it, so a replica must not say that after a failed read.
func TestColdReads_ReplicaDeniesNoMessage(t *testing.T) {
	t.Parallel()
	b, h := startCold(t, Options{}, nil, persistentOnly)
	h.resume()
	q := b.queue("/", "q")
	next, messages := q.extent()
	h.denied.Store(3)
	if b.mirrors.message(messageRequest{q.id, next - uint64(messages)}) == nil {
		t.Error("the message counts as missing")
	}
}
