package cli

import (
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// This file decides how many messages the command takes in advance.
//
// The prefetch count begins at 1 and grows once the output has taken messages. RabbitMQ counts each message that goes back
// against the queue's delivery limit, so a command that cannot write anything must not take hundreds. The count also stays
// low for large messages, and near the end of --count.
//
// AMQP cannot change the prefetch count of a consumer, so a new subscription replaces the old one. If possible, that happens
// while the old subscription is full. No delivery is then on its way, which keeps the messages in order.

const (
	// prefetchGrowth is the factor by which each subscription's prefetch count exceeds that of the last.
	prefetchGrowth = 16
	// prefetchBytes limits the prefetch count, as if all bodies were as large as the largest so far.
	prefetchBytes = 32 << 20
	// countShare is the share of the rest of --count that is prefetched; see consumer.advance.
	countShare = 10
	// resizePause is how long the prefetch count stays as it is after the subscription has failed to fill up.
	resizePause = time.Second
)

// subscription is one consumer on the command's channel.
type subscription struct {
	tag       string
	number    int
	prefetch  int64
	before    int64         // how many messages earlier subscriptions have delivered
	cancelled atomic.Bool   // by this command
	ended     chan struct{} // closed when all its deliveries are in the inbox
}

// firstPrefetch returns the prefetch count to begin with. A stream counts no deliveries, and keeps its one subscription.
func (k *consumer) firstPrefetch() int64 {
	switch {
	case !k.isStream:
		return 1
	case k.count > 0:
		return min(int64(k.prefetch), k.count)
	}
	return int64(k.prefetch)
}

// nextPrefetch returns the prefetch count for a new subscription.
func (k *consumer) nextPrefetch() int64 {
	n := min(k.sub.prefetch*prefetchGrowth, int64(k.prefetch), k.fittingMessages())
	if k.count > 0 {
		n = min(n, (k.count-k.output.written-1)/countShare+1)
	}
	return n
}

// fittingMessages returns how many messages fit into prefetchBytes.
func (k *consumer) fittingMessages() int64 { return int64(max(1, prefetchBytes/max(1, k.largest))) }

// wantsResize reports whether a new subscription would be worth its cost. On a stream, it would begin at another offset.
func (k *consumer) wantsResize() bool {
	if k.isStream || k.mayBeStream || k.hasWrittenCount() {
		return false
	}
	return k.nextPrefetch() > k.sub.prefetch || k.fittingMessages() < k.sub.prefetch/2
}

// isSubscriptionFull reports whether the broker sends no further message until it gets an acknowledgement.
func (k *consumer) isSubscriptionFull() bool {
	return k.output.written >= max(k.acked, k.sub.before)+k.sub.prefetch
}

// advance is called when the output has taken messages. It acknowledges those that need not be held back.
func (k *consumer) advance() error {
	if k.wantsResize() {
		isFull := k.isSubscriptionFull()
		if !isFull && time.Now().After(k.resizeAt) {
			return nil // without acknowledgements, the subscription fills up
		}
		if isFull {
			if err := k.subscribe(k.nextPrefetch()); err != nil {
				return err
			}
		}
	}
	return k.acknowledge(min(k.output.taken, k.lastSafeAck()))
}

// lastSafeAck returns the last message that can be acknowledged without taking a message beyond --count. Each acknowledgement
// lets the broker send another message, so the last ones are acknowledged only after the subscription has ended.
func (k *consumer) lastSafeAck() int64 {
	if k.count == 0 || k.isStream {
		return k.output.written
	}
	return k.count - k.sub.prefetch
}

// releaseHeld sends the acknowledgements that advance has held back, because no more messages come.
func (k *consumer) releaseHeld() error {
	if len(k.inbox.ordered) > 0 || k.output.awaitsReader() { // the output causes the pause, and advance is still to come
		return nil
	}
	k.resizeAt = time.Now().Add(resizePause)
	if k.output.taken > k.lastSafeAck() {
		if err := k.narrowSubscription(); err != nil {
			return err
		}
	}
	return k.acknowledge(k.output.taken)
}

// narrowSubscription replaces a subscription near the end of --count. The pause may only have been the network's, so the old
// subscription may still deliver all the rest. It therefore ends first, unless the queue might end with it.
func (k *consumer) narrowSubscription() error {
	if !k.queueStays {
		return k.subscribe(k.nextPrefetch())
	}
	if err := k.cancel(k.sub); err != nil {
		return err
	}
	<-k.sub.ended
	missing := k.count - k.arrived()
	if missing <= 0 {
		k.sub.prefetch = 0 // no acknowledgement can bring another message
		return nil
	}
	return k.subscribe(min(k.nextPrefetch(), missing))
}

// arrived returns how many messages the command has got so far.
func (k *consumer) arrived() int64 { return k.output.written + int64(len(k.inbox.ordered)) }

// subscribe starts a subscription. It cancels a previous one afterwards, because an auto-delete queue ends with its last consumer.
func (k *consumer) subscribe(prefetch int64) error {
	previous := k.sub
	sub := &subscription{tag: "amqpd-consume", prefetch: prefetch, before: k.arrived(), ended: make(chan struct{})}
	if previous != nil {
		sub.number = previous.number + 1
		sub.tag += "-" + strconv.Itoa(sub.number)
	}
	if err := k.ch.Qos(int(prefetch), 0, false); err != nil {
		return k.ch.explain(err)
	}
	deliveries, err := k.ch.Consume(k.queue, sub.tag, false, false, false, false, k.arguments())
	if err != nil {
		err = k.ch.explain(err)
		refusal := (*amqp.Error)(nil)
		if previous != nil && errors.As(err, &refusal) && refusal.Code == amqp.NotFound {
			// The queue has gone, and the previous subscription with it. The command has only not read that cancel yet.
			return cancelledByBroker(k.queue)
		}
		return err
	}
	k.sub = sub
	go func() {
		defer close(sub.ended)
		for d := range deliveries {
			k.inbox.add(&d)
		}
		if !sub.cancelled.Load() {
			k.inbox.pass(nil)
		}
	}()
	if previous == nil {
		return nil
	}
	return k.cancel(previous)
}

// cancel ends a subscription. Its unacknowledged messages stay with the channel.
func (k *consumer) cancel(sub *subscription) error {
	if sub.cancelled.Swap(true) {
		return nil
	}
	if err := k.ch.Cancel(sub.tag, false); err != nil {
		return k.ch.explain(err)
	}
	return nil
}

// inbox merges the deliveries of a channel's subscriptions in the order of their tags, because an acknowledgement also covers
// all lower tags. Unlike the library's Go channels, it shows whether more deliveries wait, which allows one write for many.
type inbox struct {
	ordered chan *amqp.Delivery // nil stands for a subscription that the broker has ended
	closed  <-chan struct{}     // closed when the AMQP channel has ended

	mu     sync.Mutex
	passed uint64                    // guarded by mu; the last tag that was sent to ordered
	early  map[uint64]*amqp.Delivery // guarded by mu
}

func newInbox(size int, closed <-chan struct{}) *inbox {
	return &inbox{ordered: make(chan *amqp.Delivery, size), closed: closed, early: map[uint64]*amqp.Delivery{}}
}

func (in *inbox) add(d *amqp.Delivery) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.early[d.DeliveryTag] = d
	for in.early[in.passed+1] != nil {
		in.passed++
		in.pass(in.early[in.passed])
		delete(in.early, in.passed)
	}
}

func (in *inbox) pass(d *amqp.Delivery) {
	select {
	case in.ordered <- d:
	case <-in.closed:
	}
}
