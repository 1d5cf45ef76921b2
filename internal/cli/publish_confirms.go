package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/cli/amqpdial"
	"amqpd/internal/plumbing/terminal"
)

// window is how many messages may wait for their confirms. It is large enough to keep the broker busy during a sync.
const window = 4096

// outcome counts what has become of the messages that were sent.
type outcome struct {
	sent, acked, refused int64
	returned             int64 // the broker acks a message after it has returned it
}

// confirmed returns the number of messages that are safely in a queue.
func (o outcome) confirmed() int64 { return max(0, o.acked-o.returned) }

// String says what the user needs to know after a failure.
func (o outcome) String() string {
	parts := []string{terminal.Counted(o.confirmed(), "message") + " confirmed"}
	add := func(n int64, what string) {
		if n > 0 {
			parts = append(parts, terminal.Number(n)+" "+what)
		}
	}
	add(o.returned, "returned")
	add(o.refused, "refused")
	add(o.sent-o.confirmed()-o.returned-o.refused, "unconfirmed, which may have arrived or not")
	return strings.Join(parts, ", ")
}

// publisher sends messages in one goroutine, which may wait for the input or for the socket at any time. The command's own
// goroutine follows the confirms, and so can always react to a signal or to a lost connection.
type publisher struct {
	*call
	ch       *channel
	exchange string
	pending  chan *amqp.DeferredConfirmation // in the order of the input; closed when the sender ends
	returns  chan amqp.Return
	blocks   chan amqp.Blocking
	progress *counter

	mu      sync.Mutex
	sent    int64 // guarded by mu; includes a message that is being written
	failure error // guarded by mu; the first reason to stop sending
}

// publishAll publishes the messages of an input. It stops reading at the first failure, and then waits for the confirms of the
// messages that it has already sent.
func (c *call) publishAll(s *session, exchange string, showsProgress bool, next messageReader) (outcome, error) {
	ch, err := s.openChannel()
	if err != nil {
		return outcome{}, err
	}
	if err := ch.Confirm(false); err != nil {
		return outcome{}, ch.explain(err)
	}
	p := &publisher{
		call: c, ch: ch, exchange: exchange,
		pending: make(chan *amqp.DeferredConfirmation, window),
		// The library drops a return that nobody takes, so there is room for every message in flight: those in pending, the
		// one that the sender holds, and the one whose confirm is awaited.
		returns:  ch.NotifyReturn(make(chan amqp.Return, window+2)),
		blocks:   s.NotifyBlocked(make(chan amqp.Blocking, 16)),
		progress: c.newCounter("Published", showsProgress),
	}
	defer p.progress.end()
	ctx, release := c.watchSignals()
	defer release()
	ended := make(chan struct{})
	defer close(ended)
	go p.send(next, ended)
	result := p.follow(ctx.Done())
	result.sent, err = p.state()
	return result, err
}

// stop makes the sender stop before its next message.
func (p *publisher) stop(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failure = cmp.Or(p.failure, err)
}

// state returns the number of messages sent, which is final once there is a failure.
func (p *publisher) state() (sent int64, failure error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.sent, p.failure
}

// admit counts a message that is about to be sent, or returns false after a failure.
func (p *publisher) admit() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.failure == nil {
		p.sent++
	}
	return p.failure == nil
}

// send publishes until the input ends or something fails.
func (p *publisher) send(next messageReader, ended <-chan struct{}) {
	defer close(p.pending)
	for {
		m, err := next()
		if errors.Is(err, io.EOF) {
			return
		}
		if err != nil {
			p.stop(err)
			return
		}
		if !p.admit() {
			return
		}
		confirm, err := p.ch.PublishWithDeferredConfirm(p.exchange, m.RoutingKey, true, false, amqpdial.Exact(&m.Properties, m.Body))
		if err != nil {
			p.stop(p.ch.explain(err))
			return
		}
		select {
		case p.pending <- confirm:
		case <-ended:
			return
		}
	}
}

// follow counts the broker's answers until no more are to come.
func (p *publisher) follow(interrupted <-chan struct{}) (result outcome) {
	var giveUp <-chan time.Time
	var awaited *amqp.DeferredConfirmation
	for {
		if sent, failure := p.state(); failure != nil && sent == result.acked+result.refused {
			return result
		}
		// Wait for the next message to be sent, or else for its confirm. A closed channel ends every confirm as if it were a nack.
		pending, closed, answered := p.pending, p.ch.closed, (<-chan struct{})(nil)
		if awaited != nil {
			pending, answered = nil, awaited.Done()
		}
		if awaited != nil || len(p.pending) > 0 {
			closed = nil
		}
		select {
		case confirm, more := <-pending:
			if !more {
				return result
			}
			awaited = confirm
		case <-answered:
			p.countReturns(&result)
			p.countAnswer(&result, awaited.Acked())
			awaited = nil
		case <-closed:
			p.stop(p.ch.explain(amqp.ErrClosed))
			return result
		case block, open := <-p.blocks:
			p.reportBlock(block, open)
		case <-p.progress.due:
			p.progress.show(result.confirmed())
		case <-interrupted:
			p.stop(errors.New("a signal has interrupted the command"))
			interrupted, giveUp = nil, time.After(signalGrace)
		case <-giveUp:
			return result
		}
	}
}

// countReturns takes the returns that have arrived. A return arrives before the confirm of its message.
func (p *publisher) countReturns(result *outcome) {
	for len(p.returns) > 0 {
		returned := <-p.returns
		result.returned++
		if p.exchange == "" {
			p.stop(fmt.Errorf("the queue %q does not exist, so the broker returned a message", returned.RoutingKey))
		} else {
			p.stop(unroutedError{p.exchange, returned.RoutingKey, returned.Headers})
		}
	}
}

// countAnswer counts the confirm of the next message in the order of the input.
func (p *publisher) countAnswer(result *outcome, acked bool) {
	switch {
	case acked:
		result.acked++
	case p.ch.IsClosed():
		p.stop(p.ch.explain(amqp.ErrClosed))
	default:
		result.refused++
		p.stop(fmt.Errorf("the broker refused message %s, because a queue is full or unavailable; see amqpd queue show",
			terminal.Number(result.acked+result.refused)))
	}
}

func (p *publisher) reportBlock(block amqp.Blocking, open bool) {
	switch {
	case !open:
		p.blocks = nil
	case block.Active:
		p.progress.end()
		p.say("The broker has blocked this connection: %s. Waiting until it accepts messages again.", block.Reason)
	default:
		p.progress.end()
		p.say("The broker accepts messages again.")
	}
}
