package cli

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"
	"unicode/utf8"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/terminal"
)

const (
	consumerTag = "amqpd-consume"
	// batchBytes is the size at which a batch of messages is written without waiting for more.
	batchBytes = 32 << 10
	// countShare is the share of --count that is prefetched; see consumer.writeBatch.
	countShare = 10
)

// consumer writes deliveries in batches, and acknowledges each batch after its write.
//
// The channel has only this consumer, so the delivery tags count from 1, and the number of written messages is also the tag of the last.
type consumer struct {
	*call
	*consumeOptions
	ch         *channel
	queue      string
	credit     int64               // the prefetch count
	deliveries chan *amqp.Delivery // closed when the consumer or the channel ends
	batch      bytes.Buffer
	written    int64
	acked      int64
}

// startConsumer subscribes to a queue.
func (c *call) startConsumer(s *session, queue string, o *consumeOptions) (*consumer, error) {
	ch, err := s.openChannel()
	if err != nil {
		return nil, err
	}
	k := &consumer{call: c, consumeOptions: o, ch: ch, queue: queue, credit: int64(o.prefetch)}
	if o.count > 0 {
		k.credit = min(k.credit, (o.count-1)/countShare+1)
	}
	if err := ch.Qos(int(k.credit), 0, false); err != nil {
		return nil, ch.explain(err)
	}
	unbuffered, err := ch.Consume(queue, consumerTag, false, false, false, false, o.arguments())
	if err != nil {
		return nil, ch.explain(err)
	}
	// The library's channel does not show whether more deliveries wait, and a write for each message would be slow.
	k.deliveries = make(chan *amqp.Delivery, k.credit)
	go func() {
		defer close(k.deliveries)
		for d := range unbuffered {
			select {
			case k.deliveries <- &d:
			case <-ch.closed:
			}
		}
	}()
	return k, nil
}

// writeAll writes messages until a limit or a signal ends the command, which is no error.
func (k *consumer) writeAll() error {
	interrupted, release := k.watchSignals()
	defer release()
	brokenPipes := make(chan os.Signal, 1) // without a subscriber, SIGPIPE would kill the process before its last acknowledgements
	signal.Notify(brokenPipes, syscall.SIGPIPE)
	defer signal.Stop(brokenPipes)
	progress := k.newCounter("Consumed", k.writesToFile())
	defer progress.end()
	timeout, idle := after(k.timeout), after(k.idle)
	for k.count == 0 || k.written < k.count {
		select { // these go first, even if deliveries wait
		case <-interrupted:
			return nil
		case <-timeout:
			return nil
		default:
		}
		select {
		case <-interrupted:
			return nil
		case <-timeout:
			return nil
		case <-idle:
			if len(k.deliveries) == 0 {
				return nil
			}
		case <-progress.due:
			progress.show(k.written)
		case first, open := <-k.deliveries:
			if k.ch.IsClosed() { // the broker has requeued the deliveries that are still here
				return k.ch.explain(amqp.ErrClosed)
			}
			if !open {
				return fmt.Errorf("the broker cancelled the consumer, because the queue %q was deleted or its node is down", k.queue)
			}
			if err := k.writeBatch(first, interrupted); err != nil {
				return err
			}
			idle = after(k.idle)
		}
	}
	return nil
}

// after is time.After, except that the time 0 never comes.
func after(d time.Duration) <-chan time.Time {
	if d == 0 {
		return nil
	}
	return time.After(d)
}

// writesToFile reports whether the output is a file. A terminal or a program in a pipeline would mix its lines with a counter.
func (k *consumer) writesToFile() bool {
	file, isFile := k.cmd.OutOrStdout().(*os.File)
	if !isFile {
		return false
	}
	info, err := file.Stat()
	return err == nil && info.Mode().IsRegular()
}

// writeBatch writes and acknowledges a delivery, together with those that wait behind it.
func (k *consumer) writeBatch(d *amqp.Delivery, interrupted <-chan struct{}) error {
	k.batch.Reset()
	last := k.written
	for {
		if err := k.format(d); err != nil {
			return err
		}
		last++
		if len(k.deliveries) == 0 || last == k.count || k.batch.Len() >= batchBytes {
			break
		}
		d = <-k.deliveries
	}
	if err := k.write(interrupted); err != nil {
		return err
	}
	k.written = last
	// Each acknowledgement lets the broker send another message. So the last messages before --count are acknowledged only
	// after the consumer is cancelled. A prefetch count that is a small share of --count keeps those messages few.
	if k.count > 0 {
		last = min(last, k.count-k.credit)
	}
	return k.acknowledge(last)
}

// format adds a delivery to the batch.
func (k *consumer) format(d *amqp.Delivery) error {
	if _, fromStream := d.Headers["x-stream-offset"]; k.offset != nil && !fromStream { // the user expects the messages to stay
		return fmt.Errorf("--offset is for streams, and %q is no stream", k.queue)
	}
	switch {
	case k.json:
		return writeJSON(&k.batch, d)
	case terminal.Is(k.out):
		k.batch.WriteString(printableBody(d.Body))
	default:
		k.batch.Write(d.Body)
	}
	return k.batch.WriteByte('\n')
}

// write writes the batch. A pipe whose reader has stopped can block the write forever, so a signal abandons the write.
func (k *consumer) write(interrupted <-chan struct{}) error {
	done := make(chan error, 1)
	go func() {
		_, err := k.out.Write(k.batch.Bytes())
		done <- err
	}()
	var err error
	select {
	case err = <-done:
	case <-interrupted:
		select {
		case err = <-done:
		case <-time.After(signalGrace):
			err = errors.New("a signal came while its reader was not reading")
		}
	}
	fate := "stay in the queue"
	if k.endsQueue {
		fate = "are deleted with the queue, which has auto-delete"
	}
	if errors.Is(err, syscall.EPIPE) {
		return fmt.Errorf("the reader of the output has ended, and what it left unread in the pipe is lost; "+
			"the other messages %s. Use --count instead of head", fate)
	}
	if err != nil {
		return fmt.Errorf("cannot write the output: %w; the messages of that write %s", err, fate)
	}
	return nil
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

// settle ends the consumer, and acknowledges the rest of the written messages. The broker handles a channel's requests in
// order, so its answer to the close proves that it has all acknowledgements. The close requeues the messages that were not written.
func (k *consumer) settle() error {
	if err := k.ch.Cancel(consumerTag, false); err != nil {
		return k.ch.explain(err)
	}
	if err := k.acknowledge(k.written); err != nil {
		return err
	}
	err := k.ch.Close() // also returns nil if the channel has already failed
	<-k.ch.closed
	return cmp.Or(k.ch.reason, inWords(err))
}

// printableBody escapes the control characters of a body, and the bytes that are no UTF-8, which a terminal may also take for controls.
func printableBody(body []byte) string {
	var text bytes.Buffer
	for len(body) > 0 {
		r, size := utf8.DecodeRune(body)
		if r == utf8.RuneError && size == 1 {
			fmt.Fprintf(&text, `\x%02x`, body[0])
		} else {
			text.WriteRune(r)
		}
		body = body[size:]
	}
	return terminal.Printable(text.String())
}
