package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"os"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/plumbing/units"
)

// The worker has one subscription with a prefetch count of 1 for each command that may run. So no message waits behind a slow
// command while another worker is free, and the queue's delivery rate, turns and message groups decide when a command starts.

const (
	// maxPaused limits the failed messages that wait at the same time. If every command fails, the rest of a long queue therefore
	// keeps its attempts.
	maxPaused = 1000
	// maxRemembered limits the messages whose failures the worker counts. Another worker may finish a message, which then stays
	// in the table.
	maxRemembered = 10 * maxPaused
	// maxUnrunnable is the number of different messages in a row for which the shell may fail to run a command that has run before.
	maxUnrunnable = 3
)

// job is one attempt at a message. It does not keep the body, which a pause does not need.
type job struct {
	slot    *slot
	tag     uint64
	key     uint64 // recognises the message when it comes again
	name    string // how the log calls the message
	attempt int64  // counts from 1
	failure error  // set when the command has ended

	waitsInQueue bool // the broker can let the message wait
	isReturned   bool // the message spends its pause in the queue
}

// worker is one run of amqpd consume --exec. Only the goroutine of work uses its fields.
type worker struct {
	*call
	*consumeOptions
	queue       string
	environment []string // what every command inherits

	link           *workerLink      // nil while there is no connection
	reconnect      <-chan time.Time // says when to connect again
	reconnectPause time.Duration
	lastRefusal    string // why the last attempt to connect has failed
	consumerLimit  int    // of one channel

	running  int // commands, including those whose connection was lost
	finished chan *job
	killed   context.Context // ends at the second signal, or with the worker
	reaper   *reaper         // nil unless the worker is process 1

	returned int       // the failed messages that wait in their queue, also while there is no connection
	due      chan *job // gets each job whose pause is over
	wasFull  bool      // pausing has reached maxPaused

	seed       maphash.Seed
	failures   map[uint64]int64 // by job.key, because a classic queue does not count deliveries
	hasRun     bool             // the shell has found the command at least once
	unrunnable map[uint64]bool  // the keys of the messages for which the shell has not found the command since it last did

	succeeded, failed int64
	stopping          bool
	cause             error // of the stop; nil for a normal end
}

func newWorker(c *call, o *consumeOptions, queue string) *worker {
	c.isVhostGiven = true // a new connection must not choose another virtual host
	w := &worker{
		call: c, consumeOptions: o, queue: queue, environment: inheritedEnvironment(os.Environ()), consumerLimit: usualConsumerLimit,
		finished: make(chan *job), due: make(chan *job), seed: maphash.MakeSeed(), failures: map[uint64]int64{}, unrunnable: map[uint64]bool{},
	}
	if os.Getpid() == 1 {
		w.reaper = startReaper()
	}
	return w
}

// work runs commands until a limit, a signal or a lasting failure, and then waits for the running commands.
func (w *worker) work() error {
	interrupted, killed, release := w.watchTwoSignals()
	defer release()
	w.killed = killed
	interrupt, timeout, idle := interrupted.Done(), after(w.timeout), after(w.idle)
	for !w.stopping || w.running > 0 {
		link := cmp.Or(w.link, &workerLink{}) // without a connection, the link's channels are nil and never ready
		var err error
		select {
		case <-interrupt:
			interrupt = nil
			if w.running > 0 {
				w.say("Waiting for the running commands to finish. A second Ctrl-C or SIGTERM kills them.")
			}
			w.stop(nil)
		case <-timeout:
			w.stop(nil)
		case <-idle:
			if w.link != nil && w.running == 0 && w.pausing() == 0 {
				w.stop(nil)
			}
		case a := <-link.arrivals:
			err = w.begin(a)
		case j := <-w.finished:
			err = w.finish(j)
		case j := <-w.due:
			err = w.endPause(j)
		case ch := <-link.broken:
			err = ch.explain(amqp.ErrClosed)
		case <-w.reconnect:
			w.connectAgain()
		}
		if err == nil {
			err = w.balance()
		}
		if err != nil {
			w.lose(err)
		}
		idle = after(w.idle)
	}
	if w.link == nil {
		return w.cause
	}
	return cmp.Or(w.cause, w.link.closeChannels())
}

// stop makes the worker take no more messages. cause is nil for a normal end.
func (w *worker) stop(cause error) {
	w.stopping, w.reconnect = true, nil
	w.cause = cmp.Or(w.cause, cause)
}

// wantedIdle returns how many subscriptions should be waiting for a message.
func (w *worker) wantedIdle() int {
	if w.stopping || w.pausing() >= maxPaused {
		return 0
	}
	wanted := int64(w.concurrency)
	if w.count > 0 {
		wanted = min(wanted, w.count-w.succeeded)
	}
	return max(0, int(wanted)-w.running)
}

// begin starts the command for a delivery.
func (w *worker) begin(a arrival) error {
	d := a.delivery
	switch {
	case a.slot.cancelled: // a delivery that has crossed the cancel goes back when the channel closes
		return nil
	case d == nil:
		return cancelledByBroker(w.queue)
	case !w.link.hasArrived && !w.knowsType && d.Headers["x-stream-offset"] != nil:
		w.stop(fmt.Errorf("%q seems to be a stream, which cannot take a failed message back; if it is a queue, use the URL of the HTTP API", w.queue))
		return nil
	}
	delete(w.link.idle, a.slot)
	w.link.hasArrived = true
	j := &job{slot: a.slot, tag: d.DeliveryTag, name: "A message", attempt: 1}
	j.key, j.waitsInQueue = w.identify(d)
	if d.MessageId != "" {
		j.name = fmt.Sprintf("The message %q", d.MessageId)
	}
	if d.Redelivered {
		j.attempt += max(w.failures[j.key], deliveryCount(d))
	}
	environment := messageEnvironment(w.environment, w.queue, j.attempt, d)
	w.running++
	go func() {
		j.failure = w.runProcess(environment, d.Body)
		w.finished <- j
	}()
	return nil
}

// deliveryCount returns how often the queue has counted a return of the message, or 0 if the queue does not say.
func deliveryCount(d *amqp.Delivery) int64 {
	count, _ := d.Headers["x-delivery-count"].(int64)
	return min(count, 1<<31) // in a classic queue, the publisher may have set the header
}

// finish acts on the result of a command.
func (w *worker) finish(j *job) error {
	w.running--
	if cause := w.reasonToStop(j); cause != nil {
		w.stop(cause) // the message goes back when the channel closes, which amqpd does not count as an attempt
		return nil
	}
	isConnected := j.slot.link == w.link
	if j.failure == nil {
		delete(w.failures, j.key)
		if !isConnected {
			w.say("%s is done, but cannot be acknowledged without its connection, so it will be delivered again.", j.name)
			return nil
		}
		return w.acknowledge(j)
	}
	w.failed++
	if len(w.failures) >= maxRemembered {
		clear(w.failures)
	}
	w.failures[j.key] = j.attempt
	failed := fmt.Sprintf("%s has failed in attempt %d (%v)", j.name, j.attempt, j.failure)
	pause := w.pauseAfter(j.attempt)
	if !isConnected {
		w.say("%s.", failed)
		return nil
	}
	if hasExitCode(j.failure, w.deadLetterOn...) {
		delete(w.failures, j.key)
		w.say("%s, and is rejected for good.", failed)
		return w.settle(j, func(ch *channel) error { return ch.Reject(j.tag, false) })
	}
	if w.stopping || pause == 0 {
		w.say("%s, and goes back to the queue.", failed)
		return w.giveBack(j)
	}
	w.say("%s, and is tried again in %s.", failed, units.FormatDuration(pause))
	err := w.pause(j, pause)
	if w.pausing() >= maxPaused && !w.wasFull {
		w.wasFull = true
		w.say("So many failed messages are waiting that no others are taken until some of them are done.")
	}
	return err
}

// reasonToStop returns an error if a job has failed for a reason that is not the fault of its message. Going on would then use
// up the attempts of every message. A single message can also make the shell fail to run a program, as an argument that is too
// long does. So a command that has run before must fail in that way for several messages.
func (w *worker) reasonToStop(j *job) error {
	switch {
	case errors.Is(j.failure, errKilled), errors.Is(j.failure, errNoShell), errors.Is(j.failure, errNoBodyFile):
		return j.failure
	case j.failure != nil && (hasLostReader(w.cmd.OutOrStdout()) || hasLostReader(w.cmd.ErrOrStderr())):
		return errNoReader // as in "| head", after which every command that prints something fails
	case !isUnrunnable(j.failure):
		w.hasRun = true
		clear(w.unrunnable)
		return nil
	}
	w.unrunnable[j.key] = true
	if w.hasRun && len(w.unrunnable) < maxUnrunnable {
		return nil
	}
	return fmt.Errorf("the shell cannot find or run the command (%w), so the messages stay in the queue", j.failure)
}

func (w *worker) acknowledge(j *job) error {
	w.succeeded++
	if w.succeeded == w.count {
		w.stop(nil)
	}
	return w.settle(j, func(ch *channel) error { return ch.Ack(j.tag, false) })
}

// settle sends the answer for a message. The answer lets the broker send the next message to the job's subscription, so a
// subscription that is not needed any more is cancelled first.
func (w *worker) settle(j *job, answer func(*channel) error) error {
	if len(w.link.idle) < w.wantedIdle() {
		w.link.idle[j.slot] = true
	} else if err := w.link.cancel(j.slot); err != nil {
		return err
	}
	if err := answer(j.slot.ch.channel); err != nil {
		return j.slot.ch.explain(err)
	}
	return nil
}
