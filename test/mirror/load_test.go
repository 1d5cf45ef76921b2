package mirror

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// load are clients of a cluster, which go to another node when theirs is gone.
type load struct {
	nodes  []server
	ledger *ledger
	queues []string
	// backlog is how many confirmed messages of a queue may wait for its consumer, before publishers slow down.
	// They never stop: lost messages would keep them waiting for ever.
	backlog int

	stopped context.Context // of publishers
	ended   context.Context // of consumers
	finish  context.CancelFunc
	end     context.CancelFunc
	work    sync.WaitGroup // publishers
	readers sync.WaitGroup // consumers
}

// start has two publishers work on each queue.
func (l *load) start(ctx context.Context) {
	l.stopped, l.finish = context.WithCancel(ctx)
	l.ended, l.end = context.WithCancel(ctx)
	for _, q := range l.queues {
		for i := range 2 {
			l.work.Go(func() { l.publisher(q, fmt.Sprint(q, ".", i)) })
		}
	}
}

// stop ends the publishers, and the consumers when everything that was confirmed has come.
func (l *load) stop() {
	l.finish()
	l.work.Wait()
	least := l.ledger.missing(l.queues...)
	for began := time.Now(); l.ended.Err() == nil && least > 0 && time.Since(began) < patience; time.Sleep(50 * time.Millisecond) {
		if now := l.ledger.missing(l.queues...); now < least {
			least, began = now, time.Now()
		}
	}
	l.end()
	l.readers.Wait()
}

// window is how many messages a publisher has published and has no answer for.
const window = 100

// dial connects to some node that takes clients.
func (l *load) dial(until context.Context) *amqp.Connection {
	for until.Err() == nil {
		at, _ := l.nodes[rand.IntN(len(l.nodes))].Addresses()
		c, err := amqp.DialConfig("amqp://guest:guest@"+at, amqp.Config{Dial: amqp.DefaultDial(2 * time.Second), Heartbeat: 2 * time.Second})
		if err == nil {
			return c
		}
		time.Sleep(50 * time.Millisecond) // nobody tells when a node is back
	}
	return nil
}

// publisher publishes to a queue until the load stops. Each connection has a name of its own,
// since there is no order among them: what a frozen node has read comes when it goes on.
func (l *load) publisher(queue, name string) {
	for life := 0; l.stopped.Err() == nil; life++ {
		if c := l.dial(l.stopped); c != nil {
			l.publish(c, queue, fmt.Sprint(name, "@", life))
			_ = c.Close()
		}
	}
}

// publish publishes on one connection until it is lost.
func (l *load) publish(c *amqp.Connection, queue, name string) {
	ch, err := c.Channel()
	if err != nil || ch.Confirm(false) != nil {
		return
	}
	answers := ch.NotifyPublish(make(chan amqp.Confirmation, window))
	open := map[uint64]string{}
	for tag := uint64(1); ; tag++ {
		for len(open) >= window || l.stopped.Err() != nil && len(open) > 0 {
			a, ok := receive(answers)
			if !ok {
				if !c.IsClosed() {
					l.ledger.t.Logf("%s leaves %v, which does not answer", name, c.RemoteAddr())
				}
				return
			}
			l.ledger.answered(open[a.DeliveryTag], a.Ack)
			delete(open, a.DeliveryTag)
		}
		if l.stopped.Err() != nil {
			return
		}
		if l.ledger.missing(queue) > l.backlog {
			time.Sleep(2 * time.Millisecond)
		}
		id := fmt.Sprintf("%s/%d", name, tag)
		l.ledger.sent(id)
		open[tag] = id
		if ch.PublishWithContext(l.stopped, "", queue, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte(id)}) != nil {
			return
		}
	}
}

// receive waits for an answer; false: the connection is lost, or the node is alone and cannot
// answer for its queues.
func receive[T any](answers <-chan T) (a T, ok bool) {
	late := time.NewTimer(10 * time.Second)
	defer late.Stop()
	select {
	case a, ok = <-answers:
	case <-late.C:
	}
	return a, ok
}

// work is what a consumer does with a delivery. An error ends its connection.
type work func(*amqp.Channel, amqp.Delivery) error

// record is the work of the plain load.
func (l *load) record(_ *amqp.Channel, d amqp.Delivery) error {
	l.ledger.got(string(d.Body), d.Redelivered)
	return d.Ack(false)
}

// consumer starts to take what comes from a queue until the load ends, with tx in transactions.
func (l *load) consumer(queue string, tx bool, do work) {
	l.readers.Go(func() {
		for c := l.dial(l.ended); c != nil; c = l.dial(l.ended) {
			l.consume(c, queue, tx, do)
			_ = c.Close()
		}
	})
}

func (l *load) consume(c *amqp.Connection, queue string, tx bool, do work) {
	ch, err := c.Channel()
	if err != nil || ch.Qos(200, 0, false) != nil || tx && ch.Tx() != nil {
		return
	}
	deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
	if err != nil {
		return
	}
	var commit <-chan time.Time // nil: no transaction is open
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
