package crash

import (
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
)

// entry is what the clients know about one message. Most flags are set before the request is sent, so
// they mean "may have happened". The flags confirmed, dead and committed are set after the broker's
// reply.
type entry struct {
	id        string // "publisher/number", unique
	queue     string // the queue that it was published to
	size      int    // body size in bytes
	priority  uint8
	ttl       int // per-message TTL in ms; 0 for none
	delay     int // x-delay in ms
	confirmed bool
	delivered bool // a client has received it
	acked     bool // acknowledged, purged, or deleted with its queue
	gone      bool // an audit found it missing, so it must not come back
	dead      bool // its queue's deletion was confirmed, so it must not come back
	tx        *transaction
	moving    *transaction // the latest transaction that moves it to outbox
}

// transaction is what a client knows about one transaction.
type transaction struct {
	asked     bool // tx.commit was sent
	committed bool // tx.commit-ok was received
	entries   []*entry
}

// ledger records every published message. It is safe for concurrent use, and so are entries that are
// accessed through its methods.
type ledger struct {
	mu         sync.Mutex
	t          testing.TB
	byID       map[string]*entry
	publishers map[string][]*entry // in publish order
	doubled    int                 // number of duplicates that the audits have found
}

func newLedger(t testing.TB) *ledger {
	return &ledger{t: t, byID: map[string]*entry{}, publishers: map[string][]*entry{}}
}

// note applies change to the entries under the lock.
func (l *ledger) note(change func(*entry), entries ...*entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range entries {
		change(e)
	}
}

// noteQueue applies change to every message ever published to queue.
func (l *ledger) noteQueue(change func(*entry), queue string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.byID {
		if e.queue == queue {
			change(e)
		}
	}
}

func confirmed(e *entry) { e.confirmed = true }
func acked(e *entry)     { e.acked = true }
func dead(e *entry)      { e.dead = true }

// sent records a new message.
func (l *ledger) sent(publisher, queue string, size int, tx *transaction) *entry {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := &entry{id: fmt.Sprintf("%s/%d", publisher, len(l.publishers[publisher])), queue: queue, size: size, tx: tx}
	l.byID[e.id] = e
	l.publishers[publisher] = append(l.publishers[publisher], e)
	if tx != nil {
		tx.entries = append(tx.entries, e)
	}
	return e
}

// message returns the entry's message. The body is its id followed by bytes derived from the id.
func (e *entry) message() amqp.Publishing {
	p := amqp.Publishing{DeliveryMode: amqp.Persistent, Priority: e.priority, Body: e.body()}
	if e.ttl > 0 {
		p.Expiration = strconv.Itoa(e.ttl)
	}
	if e.delay > 0 {
		p.Headers = amqp.Table{"x-delay": int32(e.delay)}
	}
	return p
}

// route returns the exchange and routing key to publish the message with.
func (e *entry) route() (exchange, key string) {
	if e.delay > 0 {
		return later, e.queue
	}
	return "", e.queue
}

// mayDuplicate reports whether queue receives messages by dead-lettering or after a delay. The
// original is removed after the copy is stored, so a crash in between leaves both.
func mayDuplicate(queue string) bool { return queue == late || queue == dying || queue == graves }

func (e *entry) body() []byte {
	hash := fnv.New64a()
	hash.Write([]byte(e.id))
	random := rand.NewPCG(hash.Sum64(), 0)
	b := append(make([]byte, 0, e.size+8), e.id+"\n"...)
	for len(b) < e.size {
		x := random.Uint64()
		b = append(b, byte(x), byte(x>>8), byte(x>>16), byte(x>>24), byte(x>>32), byte(x>>40), byte(x>>48), byte(x>>56))
	}
	return b
}

// received returns the entry of a delivery from queue. It checks the rules for every delivery: the
// message was published, is intact, is allowed to exist, and has the redelivered flag if it was
// delivered before.
func (l *ledger) received(d *amqp.Delivery, queue string) *entry {
	id, _, _ := strings.Cut(string(d.Body[:min(len(d.Body), 100)]), "\n")
	l.mu.Lock()
	defer l.mu.Unlock()
	e := l.byID[id]
	switch {
	case e == nil:
		l.t.Errorf("invented: %q in %s was never published", id, queue)
		return nil
	case string(e.body()) != string(d.Body):
		l.t.Errorf("changed: %v in %s has %d bytes that were not sent", e, queue, len(d.Body))
	case e.dead:
		l.t.Errorf("resurrected: %v in %s was in a queue whose deletion was confirmed", e, queue)
	case e.gone:
		l.t.Errorf("resurrected: %v in %s was missing at an earlier audit", e, queue)
	case e.delivered && queue == e.queue && !d.Redelivered && !mayDuplicate(queue):
		l.t.Errorf("%v in %s was delivered again without the redelivered flag", e, queue)
	}
	e.delivered = true
	return e
}

func (e *entry) String() string {
	var flags []string
	for _, f := range []struct {
		set  bool
		name string
	}{{e.confirmed, "confirmed"}, {e.delivered, "delivered"}, {e.acked, "acked"}, {e.gone, "gone"},
		{e.tx != nil && e.tx.asked, "commit sent"}, {e.tx != nil && e.tx.committed, "committed"},
		{e.moving != nil && e.moving.asked, "move's commit sent"}, {e.moving != nil && e.moving.committed, "moved"}} {
		if f.set {
			flags = append(flags, f.name)
		}
	}
	return fmt.Sprintf("%s (%s)", e.id, strings.Join(flags, ", "))
}

// String summarizes the ledger, to show what a run has exercised.
func (l *ledger) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var confirmed, delivered, acked, committed, moved, doubtful int
	for _, e := range l.byID {
		for _, f := range []struct {
			set   bool
			count *int
		}{{e.confirmed, &confirmed}, {e.delivered, &delivered}, {e.acked, &acked},
			{e.tx != nil && e.tx.committed, &committed}, {e.moving != nil && e.moving.committed, &moved},
			{e.tx != nil && e.tx.asked && !e.tx.committed || e.moving != nil && e.moving.asked && !e.moving.committed, &doubtful}} {
			if f.set {
				*f.count++
			}
		}
	}
	return fmt.Sprintf("%d messages: %d confirmed, %d delivered, %d acked, %d committed, %d moved, %d in doubt, %d doubled",
		len(l.byID), confirmed, delivered, acked, committed, moved, doubtful, l.doubled)
}
