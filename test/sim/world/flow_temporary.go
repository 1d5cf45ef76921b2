package world

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// The flows of this file have queues that end. Each decides from what its clients did whether that was allowed.

const (
	shortExpiry = 2 * time.Second // their x-expires
	jobDelay    = time.Second     // the TTL of a delay queue
	netTicktime = time.Minute     // the silence after which the cluster gives up a node's consumers
)

// awaitSafeDisks waits while a disk may get lost. It is for the clients of queues that may have no mirror.
func (w *World) awaitSafeDisks() {
	for w.round.has(losesDisk) && w.repaired <= w.roundBegan {
		time.Sleep(pollInterval)
	}
}

// declareOwn declares the queue of a temporary flow.
func (t *traffic) declareOwn(ch *amqp.Channel) error {
	_, err := ch.QueueDeclare(t.name, true, t.autoDelete, false, false, t.w.queueArguments(t.kind, t.arguments))
	return err
}

// noSuchQueue tells a queue that does not exist from one whose node is down, which has the same code.
func noSuchQueue(err error) bool {
	e, _ := errors.AsType[*amqp.Error](err)
	return e != nil && e.Code == amqp.NotFound && strings.Contains(e.Reason, "no queue")
}

// subscribing has one consumer of a queue that ends without it. The queue may take its messages along between two
// subscriptions, but never during one.
func subscribing(t *traffic) {
	w, gone := t.w, true
	t.publishMandatory()
	subscribe := func(n *node, ch *amqp.Channel) error {
		if gone {
			if err := t.declareOwn(ch); err != nil {
				return err
			}
			for _, m := range t.messages {
				m.mayBeLost = true
			}
		}
		since, cancelled := w.now(), ch.NotifyCancel(make(chan string, 1))
		attached := false // a node that is cut off sends consume-ok, and may deliver, before the leader knows of the consumer
		err := receive(ch, t.name, nil, func(d amqp.Delivery) error {
			attached = attached || n.knowsLeader(t.name)
			t.deliver(d.Body, d.Redelivered).arrived = true
			if rand.N(30) == 0 {
				return errors.New("it takes a break")
			}
			return d.Ack(false)
		})
		gone = noSuchQueue(err)
		if attached && len(cancelled) > 0 && w.remembers(since) && w.now() < w.roundBegan+netTicktime {
			w.violate("a queue in use stays", "%s has cancelled its consumer from %.3f s", t.name, since.Seconds())
		}
		return err
	}
	w.client("consumer of "+t.name, portAMQP, w.onChannelOfNode(subscribe))
}

// knowsLeader reports whether n has a queue that no other node knows to be deleted, or in a later epoch.
func (n *node) knowsLeader(queue string) bool {
	if n.broker == nil || n.w.plan.alone() {
		return n.broker != nil
	}
	q, exists := n.broker.Definitions().Queue("/", queue)
	if !exists {
		return false
	}
	own, _ := n.broker.Definitions().Placement(q.ID)
	return !slices.ContainsFunc(n.w.nodes, func(other *node) bool {
		if other.broker == nil {
			return false
		}
		p, placed := other.broker.Definitions().Placement(q.ID)
		return !placed || p.Epoch > own.Epoch
	})
}

// tidying has a client that empties the queue, and deletes it with if-empty just as the publisher sends more.
func tidying(t *traffic) {
	w := t.w
	// The client acknowledges at the end of a visit. Without a limit, it would time out on the backlog of a flood at each visit.
	const mostPerVisit = 100
	// A message that a client holds does not count for if-empty, so each basic.get without an answer may cost one.
	unanswered := map[*round]int{}
	t.mayRemove = func(*message) bool {
		if unanswered[w.round] == 0 {
			return false
		}
		unanswered[w.round]--
		return true
	}
	empty := func(ch *amqp.Channel) error {
		if err := t.declareOwn(ch); err != nil {
			return err
		}
		for taken := 1; ; taken++ {
			d, found, err := ch.Get(t.name, false)
			if err != nil && !noSuchQueue(err) {
				unanswered[w.round]++
			}
			if found {
				t.deliver(d.Body, d.Redelivered).arrived = true
			}
			if !found || taken == mostPerVisit {
				return errors.Join(err, ch.Ack(0, true), ch.Close())
			}
		}
	}
	remove := func(ch *amqp.Channel) error {
		time.AfterFunc(rand.N(4*time.Millisecond), t.wake)
		_, err := ch.QueueDelete(t.name, false, true, false)
		return errors.Join(err, t.declareOwn(ch))
	}
	t.publishMandatory()
	go func() {
		for {
			for _, work := range []func(*amqp.Channel) error{empty, remove} {
				n := w.anyNode()
				w.logf("  tidier of %s at %v: %v", t.name, n, n.visit(portAMQP, 5*time.Second, onChannel(work)))
			}
			time.Sleep(rand.N(4 * time.Second))
		}
	}()
}

// delayingJobs publishes as Symfony Messenger and Laravel do: to a queue that it has just declared, which dead-letters
// to the flow's queue after a TTL, and expires soon after that.
func delayingJobs(kind string, more object) func(*traffic) {
	return func(t *traffic) {
		arguments := t.w.queueArguments(kind, more)
		maps.Copy(arguments, object{
			"x-message-ttl": jobDelay.Milliseconds(), "x-expires": shortExpiry.Milliseconds(),
			"x-dead-letter-exchange": "", "x-dead-letter-routing-key": t.name,
		})
		t.consume(t.name, nil, nil)
		t.w.client("publisher of "+t.name, portAMQP, t.w.onChannelOfNode(func(n *node, ch *amqp.Channel) error {
			err := ch.Confirm(false)
			for err == nil {
				time.Sleep(rand.N(2 * shortExpiry))
				t.w.awaitSafeDisks()
				if !t.w.ending {
					err = t.sendJobs(n, ch, fmt.Sprint(t.name, ".delay", rand.N(2)), arguments)
				}
			}
			return err
		}))
	}
}

// sendJobs declares a delay queue, and publishes a job or a burst. The queue owes those that are due before it can expire.
// The time for which its own node holds a job back during an outage does not count.
func (t *traffic) sendJobs(n *node, ch *amqp.Channel, queue string, arguments object) error {
	const burst = 24 // more than the overlay lets expire in one step
	expires := t.w.now() + shortExpiry
	if _, err := ch.QueueDeclare(queue, true, false, false, false, arguments); err != nil {
		return err
	}
	time.Sleep(anyOf(0, rand.N(jobDelay/2)))
	reachesLeader := t.w.round.strikes(n, stopsMost) && t.w.leaderOf(queue) == n
	for range []int{1, 1, 2, burst}[rand.N(4)] {
		m := t.newMessage("")
		confirm, err := ch.PublishWithDeferredConfirm("", queue, false, false, t.publishing(m))
		if err != nil {
			t.answer(m, false)
			return err
		}
		go func() {
			confirmed := confirm.Wait()
			arrived := t.w.now()
			if reachesLeader {
				arrived = m.sent + jobDelay/10
			}
			m.mayBeLost = m.mayBeLost || arrived+jobDelay+t.w.clockError >= expires
			t.answer(m, confirmed)
		}()
	}
	return nil
}

// listening has a consumer with an exclusive queue and automatic acknowledgement. It may miss messages only near a fault.
func listening(t *traffic) {
	w := t.w
	t.mayRemove = func(m *message) bool { return !w.calm(m.sent, m.confirmed+aftermath) }
	w.client("listener of "+t.name, portAMQP, onChannel(func(ch *amqp.Channel) error {
		q, errDeclare := ch.QueueDeclare("", false, false, true, false, amqp.Table{"x-queue-type": "classic"})
		errBind := ch.QueueBind(q.Name, t.name, t.exchange, false, nil)
		deliveries, errConsume := ch.Consume(q.Name, "listener", true, false, false, false, nil)
		err := errors.Join(errDeclare, errBind, errConsume)
		if err != nil {
			return err
		}
		for d := range deliveries {
			t.accept(t.deliver(d.Body, d.Redelivered))
		}
		return nil
	}))
	t.publishMandatory()
}
