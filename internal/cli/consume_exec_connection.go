package cli

import (
	"fmt"
	"strconv"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/cli/amqpdial"
)

const (
	// The pauses between the attempts to connect again grow from the first value to the second.
	minReconnectPause = 100 * time.Millisecond
	maxReconnectPause = 5 * time.Second
	// consumerTimeoutMargin is added to the longest time for which the worker holds a message.
	consumerTimeoutMargin = time.Minute
)

// workerLink is one connection of a worker, with all that ends with the connection.
type workerLink struct {
	session *session
	ch      *channel
	closed  <-chan struct{}
	opened  time.Time

	slots    int            // how many subscriptions there have been
	idle     map[*slot]bool // the subscriptions that wait for a message
	arrivals chan arrival

	paused  map[*job]bool // the failed messages that wait
	due     chan *job     // those whose pause is over
	wasFull bool          // paused has reached maxPaused
}

// slot is a subscription that holds at most one message.
type slot struct {
	link      *workerLink
	tag       string
	cancelled bool // by the worker
}

// arrival is a delivery to a slot. A nil delivery means that the subscription has ended.
type arrival struct {
	slot     *slot
	delivery *amqp.Delivery
}

// attach makes a session the worker's connection, and subscribes.
func (w *worker) attach(s *session) error {
	ch, err := s.openChannel()
	if err != nil {
		return err
	}
	if err := ch.Qos(1, 0, false); err != nil {
		return ch.explain(err)
	}
	w.link = &workerLink{
		session: s, ch: ch, closed: ch.closed, opened: time.Now(),
		idle: map[*slot]bool{}, arrivals: make(chan arrival), paused: map[*job]bool{}, due: make(chan *job),
	}
	if err := w.balance(); err != nil {
		w.link = nil
		return err
	}
	return nil
}

// balance adds the subscriptions that are missing. A worker that stops cancels the idle ones, and cuts the pauses short.
func (w *worker) balance() error {
	if w.link == nil {
		return nil
	}
	for len(w.link.idle) < w.wantedIdle() {
		if err := w.link.subscribe(w.queue, w.longestHold()); err != nil {
			return err
		}
	}
	if !w.stopping {
		return nil
	}
	for s := range w.link.idle {
		if err := w.link.cancel(s); err != nil {
			return err
		}
	}
	for j := range w.link.paused {
		if err := w.giveBack(j); err != nil {
			return err
		}
	}
	return nil
}

// longestHold returns the consumer timeout that the worker asks for. With a shorter one, the broker would take a message back
// while its command still runs, and a slow job would be repeated without end. RabbitMQ 4.2 ignores the request.
func (o *execOptions) longestHold() time.Duration {
	return o.execTimeout + killGrace + max(o.retryPause, maxRetryPause) + consumerTimeoutMargin
}

func (l *workerLink) subscribe(queue string, consumerTimeout time.Duration) error {
	l.slots++
	s := &slot{link: l, tag: "amqpd-exec-" + strconv.Itoa(l.slots)}
	deliveries, err := l.ch.Consume(queue, s.tag, false, false, false, false, amqp.Table{"x-consumer-timeout": consumerTimeout.Milliseconds()})
	if err != nil {
		return l.ch.explain(err)
	}
	l.idle[s] = true
	go func() {
		for d := range deliveries {
			sendUnless(l.closed, l.arrivals, arrival{s, &d})
		}
		if !l.ch.IsClosed() { // a closed channel has a better reason to tell
			sendUnless(l.closed, l.arrivals, arrival{slot: s})
		}
	}()
	return nil
}

// cancel ends a subscription. Its unacknowledged message stays with the channel.
func (l *workerLink) cancel(s *slot) error {
	s.cancelled = true
	delete(l.idle, s)
	if err := l.ch.Cancel(s.tag, false); err != nil {
		return l.ch.explain(err)
	}
	return nil
}

// pause sends a failed job to due after a time.
func (l *workerLink) pause(j *job, d time.Duration) {
	l.paused[j] = true
	time.AfterFunc(d, func() { sendUnless(l.closed, l.due, j) })
}

func sendUnless[T any](closed <-chan struct{}, to chan<- T, value T) {
	select {
	case to <- value:
	case <-closed:
	}
}

// lose gives up the connection after a failure. The running commands go on, because half a job may be worse than a repeated one.
// They still count towards the concurrency.
func (w *worker) lose(cause error) {
	if time.Since(w.link.opened) > maxReconnectPause {
		w.reconnectPause = 0
	}
	w.link.session.close()
	w.link = nil
	if w.stopping || amqpdial.IsUnreadable(cause) { // an unreadable message would end the next connection too
		w.stop(cause)
		return
	}
	w.say("Connecting again, because %v.", cause)
	w.lastRefusal = ""
	w.scheduleReconnect()
}

func (w *worker) scheduleReconnect() {
	w.reconnectPause = min(max(2*w.reconnectPause, minReconnectPause), maxReconnectPause)
	w.reconnect = time.After(w.reconnectPause)
}

// connectAgain makes one attempt to connect. Only a queue that no longer exists makes the worker give up.
func (w *worker) connectAgain() {
	if w.node != nil {
		w.node.Close()
		w.node = nil
	}
	s, err := w.openSession()
	if err == nil {
		err = w.attach(s)
		if err != nil {
			s.close()
		}
	}
	switch {
	case err == nil:
		w.say("Connected again.")
	case isMissing(err, queues):
		w.stop(fmt.Errorf("the queue %q no longer exists", w.queue))
	default:
		if refusal := w.finalError(err).Error(); refusal != w.lastRefusal {
			w.lastRefusal = refusal
			w.say("Still trying: %s", refusal)
		}
		w.scheduleReconnect()
	}
}
