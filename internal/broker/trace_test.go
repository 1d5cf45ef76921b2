package broker

import (
	"slices"
	"testing"

	"amqpd/amqp"
)

// traceKinds starts a trace of queue "q". The function that it returns waits for n events, and returns their kinds.
func traceKinds(t *testing.T, b *Broker) (*Agent, func(n int) []string) {
	a, err := b.As(Actor{User: "guest", Via: "http"}, "/")
	if err != nil {
		t.Fatal(err)
	}
	trace, err := a.Trace("q", MessageFilter{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(trace.Close)
	return a, func(n int) (kinds []string) {
		eventually(t, "the events arrive", func() bool {
			events, _ := trace.Next(a)
			for i := range events {
				kinds = append(kinds, events[i].Kind)
			}
			return len(kinds) >= n
		})
		return kinds
	}
}

func TestTrace_FromPublishToAcknowledgement(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	k := dial(t, b).guest()
	k.durable(1, "q", nil)
	_, next := traceKinds(t, b)
	k.consume(1, "q", false)
	k.publish(1, "", "q", persistent, "m")
	k.deliver(1)
	k.send(1, &amqp.BasicNack{DeliveryTag: 1, Requeue: true})
	k.deliver(1)
	k.send(1, &amqp.BasicAck{DeliveryTag: 2})
	want := []string{"published", "enqueued", "delivered", "requeued", "delivered", "acknowledged"}
	if got := next(len(want)); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// The purge would hang if the trace read its messages under the queue's lock.
func TestColdReads_Trace(t *testing.T) {
	t.Parallel()
	b, h := startCold(t, Options{}, nil, persistentOnly)
	a, next := traceKinds(t, b)
	if n, err := a.PurgeQueue("q"); n != coldMessages {
		t.Fatal(n, err)
	}
	h.resume()
	if got := next(1); got[0] != "purged" || h.waiting.Load() == 0 {
		t.Errorf("got %v after %d reads", got, h.waiting.Load())
	}
}
