package replication

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/plumbing/testseed"
	"amqpd/test/internal/ledger"
)

// chance draws the decisions of clients and of single faults, from any goroutine.
var chance = testseed.New()

// load is a set of clients. Publishers return to their node when it fails, and consumers move to another.
type load struct {
	t      *testing.T
	nodes  []server
	ledger *ledger.Ledger
	queues []string
	// backlog is the number of confirmed, undelivered messages per queue above which publishers slow
	// down. They never stop, because lost messages would then block them forever.
	backlog int
	// rate limits each publisher, in messages per second. 0 means no limit.
	rate int

	watches sync.Map        // *watch by queue
	stopped context.Context // cancelled to stop the publishers
	ended   context.Context // cancelled to stop the consumers
	finish  context.CancelFunc
	end     context.CancelFunc
	work    sync.WaitGroup // publishers
	readers sync.WaitGroup // consumers
}

// start starts a publisher for each queue on each node.
func (l *load) start(ctx context.Context) {
	l.stopped, l.finish = context.WithCancel(ctx)
	l.ended, l.end = context.WithCancel(ctx)
	for _, q := range l.queues {
		l.watches.Store(q, &watch{})
		for i, n := range l.nodes {
			at, _ := n.Addresses()
			l.work.Go(func() { l.publisher(at, q, i) })
		}
	}
}

// stop stops the publishers, and then the consumers once all confirmed messages have been delivered.
func (l *load) stop() {
	l.finish()
	l.work.Wait()
	least := l.ledger.Missing(l.queues...)
	for began := time.Now(); l.ended.Err() == nil && least > 0 && time.Since(began) < timeout; time.Sleep(50 * time.Millisecond) {
		if now := l.ledger.Missing(l.queues...); now < least {
			least, began = now, time.Now()
		}
	}
	l.end()
	l.readers.Wait()
}

// window is the maximum number of unconfirmed messages per publisher.
const window = 100

// burst is the number of messages that a publisher with a rate sends without a pause.
const burst = 5

func connect(address string) (*amqp.Connection, error) {
	return amqp.DialConfig("amqp://guest:guest@"+address, amqp.Config{Dial: amqp.DefaultDial(2 * time.Second), Heartbeat: 2 * time.Second})
}

// dial connects to a random node, retrying until the context ends.
func (l *load) dial(until context.Context) *amqp.Connection {
	for until.Err() == nil {
		at, _ := l.nodes[chance.IntN(len(l.nodes))].Addresses()
		if c, err := connect(at); err == nil {
			return c
		}
		time.Sleep(50 * time.Millisecond) // poll until a node is back
	}
	return nil
}

// publisher publishes to a queue until the load stops. Each connection gets its own name, because
// order is not guaranteed across connections: a frozen node processes what it had read when it
// resumes.
func (l *load) publisher(address, queue string, node int) {
	for attempt := 0; l.stopped.Err() == nil; attempt++ {
		if c, err := connect(address); err == nil {
			l.publish(c, queue, fmt.Sprint(queue, ".", node, "@", attempt), node)
			_ = c.Close()
		} else {
			time.Sleep(50 * time.Millisecond) // poll until the node is back
		}
	}
}

// publish publishes on one connection until it is lost.
func (l *load) publish(c *amqp.Connection, queue, name string, node int) {
	ch, err := c.Channel()
	if err != nil || ch.Confirm(false) != nil {
		return
	}
	answers := ch.NotifyPublish(make(chan amqp.Confirmation, window))
	open := map[uint64]*watch{} // by delivery tag
	message := func(tag uint64) ledger.Message {
		return ledger.Message{Queue: queue, Publisher: name, Number: int(tag)}
	}
	settle := func(a amqp.Confirmation) {
		l.ledger.Answered(message(a.DeliveryTag), a.Ack)
		if a.Ack {
			open[a.DeliveryTag].confirmed(node)
		}
		delete(open, a.DeliveryTag)
	}
	var due time.Time // of the next burst
	for tag := uint64(1); ; tag++ {
		if l.rate > 0 && tag%burst == 0 {
			for due = due.Add(burst * time.Second / time.Duration(l.rate)); time.Now().Before(due); {
				select {
				case a, ok := <-answers: // at once, because its time is measured
					if !ok {
						return
					}
					settle(a)
				case <-time.After(time.Until(due)):
				}
			}
			due = time.Now()
		}
		for len(open) >= window || len(answers) > 0 || l.stopped.Err() != nil && len(open) > 0 {
			a, ok := receive(answers)
			if !ok {
				if !c.IsClosed() {
					l.t.Logf("%s leaves %v, which does not answer", name, c.RemoteAddr())
				}
				return
			}
			settle(a)
		}
		if l.stopped.Err() != nil {
			return
		}
		if l.ledger.Missing(queue) > l.backlog {
			time.Sleep(2 * time.Millisecond)
		}
		id := fmt.Sprintf("%s/%d", name, tag)
		l.ledger.Sent(message(tag))
		open[tag] = l.watchOf(queue)
		if ch.PublishWithContext(l.stopped, "", queue, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte(id)}) != nil {
			return
		}
	}
}

// receive waits up to 10 s for a value. ok is false if the connection is lost or the node is isolated
// and cannot answer.
func receive[T any](answers <-chan T) (a T, ok bool) {
	late := time.NewTimer(10 * time.Second)
	defer late.Stop()
	select {
	case a, ok = <-answers:
	case <-late.C:
	}
	return a, ok
}

// handler processes a delivery. An error closes the consumer's connection.
type handler func(*amqp.Channel, amqp.Delivery) error

// record is the handler of the plain load: it records and acknowledges a delivery.
func (l *load) record(_ *amqp.Channel, d amqp.Delivery) error {
	l.ledger.Delivered(ledger.Parse(d.RoutingKey, string(d.Body)), d.Redelivered)
	return d.Ack(false)
}

// consumer starts a consumer that runs until the load ends. If tx is set, it uses transactions.
func (l *load) consumer(queue string, tx bool, do handler) {
	l.readers.Go(func() {
		for c := l.dial(l.ended); c != nil; c = l.dial(l.ended) {
			l.consume(c, queue, tx, do)
			_ = c.Close()
		}
	})
}

func (l *load) consume(c *amqp.Connection, queue string, tx bool, do handler) {
	ch, err := c.Channel()
	if err != nil || ch.Qos(200, 0, false) != nil || tx && ch.Tx() != nil {
		return
	}
	deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
	if err != nil {
		return
	}
	var commit <-chan time.Time // nil if no transaction is open
	for {
		select {
		case <-commit:
			if commit = nil; ch.TxCommit() != nil {
				return
			}
		case d, ok := <-deliveries:
			if tx && commit == nil {
				commit = time.After(10 * time.Millisecond)
			}
			if !ok || do(ch, d) != nil {
				return
			}
		case <-l.ended.Done():
			return
		}
	}
}
