package bench

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/cli/bench"
	"amqpd/test/node"
)

// libraryLoad is the traffic of an ordinary application. The client, and not the broker, limits its rate.
func libraryLoad() load {
	l := scenario("persistent")
	l.Name, l.About, l.library = "amqp091-go", "persistent, from RabbitMQ's Go client, which writes each message and acknowledgement", true
	l.Confirm, l.Prefetch = 1000, 1000
	return l
}

// library is a bench.Runner that uses amqp091-go, with one producer and one consumer.
type library struct {
	t *testing.T
	process
}

func (n library) Address() string { return n.address }

func (n library) Run(_ context.Context, l *bench.Scenario, length time.Duration, _ func(bench.Progress)) (result bench.Result, _ error) {
	t := n.t
	must := func(errs ...error) {
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	var channels [2]*amqp.Channel
	for i := range channels {
		c, err := amqp.Dial("amqp://" + n.address)
		must(err)
		defer c.Close()
		channels[i], err = c.Channel()
		must(err)
		if result.Broker, _, _ = strings.Cut(fmt.Sprint(c.Properties["information"]), ","); !strings.HasPrefix(result.Broker, "amqpd ") {
			result.Broker = fmt.Sprint(c.Properties["product"], " ", c.Properties["version"])
		}
	}
	const queue = "library"
	publisher, consumer := channels[0], channels[1]
	_, err := publisher.QueueDeclare(queue, true, false, false, false, nil)
	must(err, publisher.Confirm(false), consumer.Qos(l.Prefetch, 0, false))
	deliveries, err := consumer.Consume(queue, "", false, false, false, false, nil)
	must(err)
	var delivered atomic.Int64
	var consuming sync.WaitGroup
	consuming.Go(func() {
		for d := range deliveries {
			if d.Ack(false) == nil {
				delivered.Add(1)
			}
		}
	})
	message := amqp.Publishing{Body: make([]byte, l.Size), DeliveryMode: amqp.Persistent}
	unconfirmed := make([]*amqp.DeferredConfirmation, l.Confirm)
	began, cpu, sent := time.Now(), node.ProcessorTime(t, n.pid), 0
	for ; time.Since(began) < length; sent++ {
		slot := &unconfirmed[sent%l.Confirm]
		if *slot != nil && !(*slot).Wait() {
			t.Fatal("a message was refused")
		}
		*slot, err = publisher.PublishWithDeferredConfirm("", queue, false, false, message)
		must(err)
	}
	result.Address, result.Seconds = n.address, time.Since(began).Seconds()
	result.Published, result.Delivered = float64(sent)/result.Seconds, float64(delivered.Load())/result.Seconds
	result.CPU = float64((node.ProcessorTime(t, n.pid) - cpu).Microseconds()) / float64(max(delivered.Load(), 1))
	_, err = publisher.QueueDelete(queue, false, false, false) // cancels the consumer
	must(err)
	consuming.Wait()
	return result, nil
}
