package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/api/messagejson"
	"amqpd/internal/plumbing/terminal"
)

// A message passes four steps, and each step has a counter:
//
//	written   the message is in the output (consume_output.go)
//	read      the message has left the pipe, or the output is no pipe
//	taken     the reader of a pipe has come back for the next message, or consume_last.go has decided without that
//	acked     the broker may remove the message; consume_prefetch.go can delay this for a moment
//
// Only this command consumes on its channel, so the delivery tags count from 1, and each counter is also a delivery tag.

// stallTime is how long the command waits for another message before it sends the acknowledgements that it has held back.
// The next message may depend on them, as it does in a message group.
const stallTime = 50 * time.Millisecond

// pipeBurst is how many messages may pass through a pipe before they are acknowledged.
const pipeBurst = 64

// consumer is one run of amqpd consume.
type consumer struct {
	*call
	*consumeOptions
	session *session
	ch      *channel
	queue   string
	inbox   *inbox
	sub     *subscription
	output  *output
	acked   int64
	last    lastMessage

	awaitsAcks bool      // the queue seems to send its next message only after an acknowledgement; see consume_last.go
	largest    int       // the size of the largest body so far, in bytes
	resizeAt   time.Time // acknowledgements are not held back for a new prefetch count before this time
	lastOffset any       // the header x-stream-offset of the last message in the output
	doubtedAt  int64     // output.written when --idle last passed although the queue had messages, or -1
}

// startConsumer subscribes to a queue.
func (c *call) startConsumer(s *session, queue string, o *consumeOptions) (*consumer, error) {
	ch, err := s.openChannel()
	if err != nil {
		return nil, err
	}
	k := &consumer{
		call: c, consumeOptions: o, session: s, ch: ch, queue: queue, doubtedAt: -1,
		inbox:  newInbox(2*int(o.prefetch), ch.closed), // two subscriptions can overlap
		output: newOutput(c.out, c.cmd.OutOrStdout()),
	}
	return k, k.subscribe(k.firstPrefetch())
}

// consume writes messages until a limit, a signal or a failure. It then gives the reader of a pipe a moment to catch up.
func (k *consumer) consume() error {
	ctx, release := k.watchSignals()
	defer release()
	if k.timeout > 0 {
		var cancel func()
		ctx, cancel = context.WithTimeout(ctx, k.timeout)
		defer cancel()
	}
	brokenPipes := make(chan os.Signal, 1) // without a subscriber, SIGPIPE would kill the process before its last acknowledgements
	signal.Notify(brokenPipes, syscall.SIGPIPE)
	defer signal.Stop(brokenPipes)
	err := k.writeAll(ctx)
	err = cmp.Or(err, k.finishOutput())
	if failed := (outputError{}); errors.As(err, &failed) {
		return fmt.Errorf("%w; %s", err, k.fateOfRest(failed))
	}
	return err
}

// fateOfRest says what becomes of the messages that the output has not taken.
func (k *consumer) fateOfRest(failed outputError) string {
	fate := "the messages that were not acknowledged stay in the queue"
	if k.node == nil || k.isRabbitMQ() {
		fate += " (in RabbitMQ, unless this was their last allowed delivery)"
	}
	if k.watched != "" {
		return "the command took only copies, so nothing is lost"
	}
	if k.endsQueue {
		fate = "the other messages are deleted with the queue, which has auto-delete"
	}
	if failed == errReaderEnded && k.output.taken < k.output.read {
		fate += ", and so does the last message that it has read"
	}
	return fate
}

// writeAll writes and acknowledges messages until ctx ends or a limit is reached, which is no error.
func (k *consumer) writeAll(ctx context.Context) error {
	progress := k.newCounter("Consumed", k.output.file != nil)
	defer progress.end()
	idle, stall := after(k.idle), (<-chan time.Time)(nil)
	for ctx.Err() == nil && (k.count == 0 || k.output.read < k.count) {
		deliveries := k.inbox.ordered
		var look <-chan struct{}
		if k.output.awaitsReader() {
			deliveries, look = nil, always
		}
		if k.hasWrittenCount() {
			stall = nil
		}
		before := k.output.read + k.output.taken
		var err error
		select {
		case <-ctx.Done():
		case <-k.ch.closed:
			err = k.ch.explain(amqp.ErrClosed)
		case <-progress.due:
			progress.show(k.output.written)
		case first := <-deliveries:
			err = k.writeWaiting(ctx, first)
		case <-look:
			err = k.output.look()
		case <-k.lastDue():
			err = k.decideLast()
		case <-stall:
			stall = nil
			err = k.releaseHeld()
		case <-idle:
			if k.isIdle() {
				return nil
			}
			idle = after(k.idle)
		}
		if err == nil && k.output.read+k.output.taken > before {
			err = k.advance()
			idle, stall = after(k.idle), nil
			if k.acked < k.output.taken {
				stall = time.After(stallTime)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// always is a channel that never blocks.
var always = func() <-chan struct{} {
	closed := make(chan struct{})
	close(closed)
	return closed
}()

func (k *consumer) hasWrittenCount() bool { return k.count > 0 && k.output.written >= k.count }

// after is time.After, except that the time 0 never comes.
func after(d time.Duration) <-chan time.Time {
	if d == 0 {
		return nil
	}
	return time.After(d)
}

// isIdle reports whether the command should end, now that no message has come for the time of --idle. The pause does not
// count while the broker waits for acknowledgements. If the queue still has messages, the broker may only have stood still
// for a moment, so it gets the same time once more, and it may be waiting for the acknowledgement of the last message.
func (k *consumer) isIdle() bool {
	if len(k.inbox.ordered) > 0 || k.output.awaitsReader() || k.acked < k.output.taken {
		return false
	}
	if k.isStream || (k.doubtedAt == k.output.written && !k.output.holdsLast()) {
		return true
	}
	k.doubtedAt = k.output.written
	ready, _ := k.session.readyMessages(k.queue) // reportRest asks again, and reports a failure
	return ready == 0 && len(k.inbox.ordered) == 0
}

// readyMessages asks the broker how many messages wait in the queue. A refusal closes a channel, so the request has its own.
func (s *session) readyMessages(queue string) (int64, error) {
	ch, err := s.openChannel()
	if err != nil {
		return 0, err
	}
	defer ch.Close()
	q, err := ch.QueueDeclarePassive(queue, false, false, false, false, nil)
	return int64(q.Messages), inWords(err)
}

// writeWaiting writes a delivery. A pipe takes one message at a time, so for as long as its reader keeps up, some of the
// deliveries that wait follow, and share one acknowledgement.
func (k *consumer) writeWaiting(ctx context.Context, d *amqp.Delivery) error {
	for written := 1; ; written++ {
		err := k.writeBatch(ctx, d)
		goesOn := k.output.pipe != nil && written < pipeBurst && len(k.inbox.ordered) > 0 && !k.hasWrittenCount()
		if err != nil || !goesOn || k.output.awaitsReader() {
			return err
		}
		d = <-k.inbox.ordered
	}
}

// writeBatch writes a delivery, together with those that wait behind it.
func (k *consumer) writeBatch(ctx context.Context, d *amqp.Delivery) error {
	var failure error
	for {
		failure = k.format(d)
		batched := k.output.written + k.output.batched
		if failure != nil || len(k.inbox.ordered) == 0 || batched == k.count || k.output.isFull() {
			break
		}
		d = <-k.inbox.ordered
	}
	if k.ch.IsClosed() { // the broker has requeued the deliveries of the batch
		return k.ch.explain(amqp.ErrClosed)
	}
	return cmp.Or(k.output.flush(ctx), failure)
}

// format adds a delivery to the output's batch.
func (k *consumer) format(d *amqp.Delivery) error {
	if d == nil {
		return cancelledByBroker(k.queue)
	}
	offset, hasOffset := d.Headers["x-stream-offset"]
	if k.offset != nil && !hasOffset { // the user expects the messages to stay
		return fmt.Errorf("--offset is for streams, and %q is no stream", k.queue)
	}
	if d.DeliveryTag == 1 && hasOffset && !k.knowsType {
		k.mayBeStream = true
	}
	batch := &k.output.batch
	switch {
	case k.json:
		if err := k.writeJSON(batch, d); err != nil {
			return err
		}
	case terminal.Is(k.out):
		batch.WriteString(printableBody(d.Body) + "\n")
	default:
		batch.Write(d.Body)
		batch.WriteByte('\n')
	}
	k.largest, k.lastOffset = max(k.largest, len(d.Body)), offset
	k.output.batched++
	return nil
}

// cancelledByBroker returns the error for a queue that has gone away while the command consumed from it.
func cancelledByBroker(queue string) error {
	return fmt.Errorf("the broker cancelled the consumer, because the queue %q was deleted or its node is down", queue)
}

// acknowledge acknowledges all messages up to a delivery tag.
func (k *consumer) acknowledge(tag int64) error {
	if tag <= k.acked {
		return nil
	}
	k.acked = tag
	if err := k.ch.Ack(uint64(tag), true); err != nil {
		return k.ch.explain(err)
	}
	return nil
}

// settle ends the subscription, and acknowledges the rest of the taken messages. The broker handles a channel's requests in
// order, so its answer to the close proves that it has all acknowledgements. The close requeues the other messages.
func (k *consumer) settle() error {
	if err := k.cancel(k.sub); err != nil {
		return err
	}
	if err := k.acknowledge(k.output.taken); err != nil {
		return err
	}
	return k.ch.closeAndWait()
}

// writeJSON writes a delivery as one line.
func (k *consumer) writeJSON(to io.Writer, d *amqp.Delivery) error {
	properties, err := k.session.originals.Take(d.DeliveryTag)
	if err != nil {
		return err
	}
	return messagejson.Write(to, &messagejson.Message{
		Exchange: d.Exchange, RoutingKey: d.RoutingKey, Redelivered: d.Redelivered, Properties: properties, Body: d.Body,
	})
}
