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

// startFlow starts publishing to amq.fanout and consuming the queue "steady". stop returns the sorted delays.
func startFlow(t *testing.T, address string) (stop func() []time.Duration) {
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
	return func() (delays []time.Duration) {
		must.OK(t, in.Close())
		must.OK(t, json.NewDecoder(out).Decode(&delays))
		must.OK(t, cmd.Wait())
		slices.Sort(delays)
		return delays
	}
}

// runFlow publishes until its input ends. A delay runs from when a message was due until it is both confirmed and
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
	var delays []time.Duration
	for confirm := range publishSteadily(publisher, began) {
		if confirm == nil || !confirm.Wait() {
			return errors.New("a message of the steady flow is not confirmed")
		}
		d := <-deliveries
		delays = append(delays, time.Since(began)-time.Duration(len(delays))*interval)
		err = d.Ack(false)
		if err != nil {
			return err
		}
		if len(delays) == 1 {
			fmt.Println("running")
		}
	}
	return json.NewEncoder(os.Stdout).Encode(delays)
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
