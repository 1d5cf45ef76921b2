package tails

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime/debug"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/internal/system"
)

// flowAddress is the variable that makes the test binary run the steady flow. In a process of its own, the disturbing
// clients cannot delay it.
const flowAddress = "TAILS_FLOW_TO"

// interval is the time between two messages of the flow.
const interval = time.Millisecond

// outcome is what the flow has seen.
type outcome struct {
	Delays []time.Duration
	Nacks  int
}

// startFlow starts publishing to amq.fanout and consuming the queue "steady". stop returns the delays sorted.
func startFlow(t *testing.T, address string) (stop func() outcome) {
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env, cmd.Stderr, cmd.SysProcAttr = append(os.Environ(), flowAddress+"="+address), os.Stderr, system.Child()
	in, err := cmd.StdinPipe()
	must.OK(t, err)
	pipe, err := cmd.StdoutPipe()
	must.OK(t, err)
	must.OK(t, cmd.Start())
	out := bufio.NewReader(pipe)
	_, err = out.ReadString('\n')
	must.OK(t, err)
	return func() (seen outcome) {
		must.OK(t, in.Close())
		must.OK(t, json.NewDecoder(out).Decode(&seen))
		must.OK(t, cmd.Wait())
		slices.Sort(seen.Delays)
		return seen
	}
}

// runFlow publishes until its input ends. A delay runs from when a message was due until it is both answered and
// delivered, so a stall counts against every message that it has held back.
func runFlow(address string) error {
	debug.SetGCPercent(-1)
	publisher, err := openChannel(address)
	if err != nil {
		return err
	}
	consumer, err := openChannel(address)
	if err != nil {
		return err
	}
	deliveries, err := consumer.Consume("steady", "", false, false, false, false, nil)
	err = errors.Join(err, publisher.Confirm(false))
	if err != nil {
		return err
	}
	began := time.Now()
	var seen outcome
	for confirm := range publishSteadily(publisher, began) {
		if confirm == nil {
			return errors.New("a publish of the steady flow has failed")
		}
		if !confirm.Wait() {
			seen.Nacks++
		}
		d := <-deliveries
		seen.Delays = append(seen.Delays, time.Since(began)-time.Duration(len(seen.Delays))*interval)
		err = d.Ack(false)
		if err != nil {
			return err
		}
		if len(seen.Delays) == 1 {
			fmt.Println("running")
		}
	}
	return json.NewEncoder(os.Stdout).Encode(seen)
}

// publishSteadily sends nil for a publish that fails.
func publishSteadily(ch *amqp.Channel, began time.Time) <-chan *amqp.DeferredConfirmation {
	var ended atomic.Pointer[time.Time]
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		ended.Store(new(time.Now()))
	}()
	confirms := make(chan *amqp.DeferredConfirmation, 1<<20)
	go func() {
		defer close(confirms)
		m := persistent(1000)
		for due := began; ended.Load() == nil || due.Before(*ended.Load()); due = due.Add(interval) {
			time.Sleep(time.Until(due))
			confirm, _ := ch.PublishWithDeferredConfirm("amq.fanout", "", false, false, m)
			confirms <- confirm
		}
	}()
	return confirms
}

func openChannel(address string) (*amqp.Channel, error) {
	c, err := amqp.Dial("amqp://" + address)
	if err != nil {
		return nil, err
	}
	return c.Channel()
}

func persistent(size int) amqp.Publishing {
	return amqp.Publishing{DeliveryMode: amqp.Persistent, Body: make([]byte, size)}
}
