package membership

import (
	"errors"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node/memcluster"
)

// When a queue's node becomes unreachable, its clients get an error as soon as the node is declared
// down, instead of waiting indefinitely. Consumers wait for it until net_ticktime.
func TestUnreachable_ClientsAreNotified(t *testing.T) {
	memcluster.Run(t, 3, func(w *memcluster.Cluster) {
		far, near := w.Dial(1), w.Dial(0)
		_, err := far.QueueDeclare("q", true, false, false, false, nil)
		must.OK(t, err)
		cancelled := near.NotifyCancel(make(chan string, 1))
		_, err = near.Consume("q", "consumer", true, false, false, false, nil)
		must.OK(t, err)
		other := w.Dial(0)
		_, err = other.QueueDeclarePassive("q", true, false, false, false, nil)
		must.OK(t, err)

		w.CutOff(1)
		for _, timeout := range []time.Duration{10 * time.Second, 10 * time.Millisecond} { // before and after the node is fenced
			began := time.Now()
			_, err = other.QueueDeclarePassive("q", true, false, false, false, nil)
			var refusal *amqp.Error
			if took := time.Since(began); !errors.As(err, &refusal) || refusal.Code != amqp.NotFound || took > timeout {
				t.Errorf("after %s: %v", took, err)
			}
			other = w.Dial(0)
		}
		if w.Pass(30 * time.Second); len(cancelled) > 0 {
			t.Error("the consumer was cancelled before net_ticktime")
		}
		select {
		case <-cancelled:
		case <-time.After(40 * time.Second):
			t.Error("the consumer was not cancelled")
		}
	})
}

// A client whose first request goes to an unreachable leader is served as soon as a new leader is
// elected.
func TestUnreachable_NewClientFindsTheNextLeader(t *testing.T) {
	memcluster.Run(t, 3, func(w *memcluster.Cluster) {
		_, err := w.Dial(1).QueueDeclare("q", true, false, false, false, amqp.Table{"x-queue-type": "quorum"})
		must.OK(t, err)
		k := w.Dial(0)
		w.CutOff(1)
		began := time.Now()
		_, err = k.Consume("q", "", false, false, false, false, nil)
		if took := time.Since(began); err != nil || took >= 10*time.Second {
			t.Errorf("after %s: %v", took, err)
		}
	})
}

// Without confirms, a mandatory message is returned if all its queues are unreachable, but not if one
// of them is reachable.
func TestUnreachable_MandatoryIsReturned(t *testing.T) {
	memcluster.Run(t, 3, func(w *memcluster.Cluster) {
		k := w.Dial(0)
		for i, name := range []string{"here", "there"} {
			ch := w.Dial(i)
			_, err := ch.QueueDeclare(name, true, false, false, false, nil)
			must.OK(t, err)
			must.OK(t, ch.QueueBind(name, "", "amq.fanout", false, nil))
		}
		returned := k.NotifyReturn(make(chan amqp.Return, 5))
		w.CutOff(1)
		for _, exchange := range []string{"amq.fanout", ""} {
			must.OK(t, k.Publish(exchange, "there", true, false, amqp.Publishing{Body: []byte("to " + exchange), MessageId: "m"}))
		}
		for {
			select {
			case r := <-returned:
				if r.ReplyCode != amqp.NoRoute || r.RoutingKey != "there" || r.MessageId != "m" || string(r.Body) != "to " {
					t.Errorf("returned: %+v", r)
				}
				returned = nil
			case <-time.After(time.Minute):
				if returned != nil {
					t.Error("no message was returned")
				}
				return
			}
		}
	})
}

// On an isolated node, requests for queues on other nodes fail after a few seconds instead of hanging.
func TestUnreachable_ClientsOfTheIsolatedNode(t *testing.T) {
	memcluster.Run(t, 3, func(w *memcluster.Cluster) {
		_, err := w.Dial(0).QueueDeclare("q", true, false, false, false, nil)
		must.OK(t, err)
		for _, connected := range []bool{true, false} {
			k := w.Dial(1)
			if connected {
				_, err = k.QueueDeclarePassive("q", true, false, false, false, nil)
				must.OK(t, err)
				w.CutOff(1)
			}
			began := time.Now()
			_, err = k.QueueDeclarePassive("q", true, false, false, false, nil)
			var refusal *amqp.Error
			if took := time.Since(began); !errors.As(err, &refusal) || refusal.Code != amqp.NotFound || took > 25*time.Second {
				t.Errorf("after %s: %v", took, err)
			}
		}
		_, err = w.Dial(1).QueueDeclare("new", true, false, false, false, nil)
		if err == nil || !strings.Contains(err.Error(), "INTERNAL_ERROR - ") {
			t.Errorf("a new queue: %v", err)
		}
	})
}

// An auto-delete queue waits for a consumer whose node is only cut off.
func TestUnreachable_AutoDeleteQueueWaits(t *testing.T) {
	memcluster.Run(t, 3, func(w *memcluster.Cluster) {
		home, far := w.Dial(0), w.Dial(2)
		_, err := home.QueueDeclare("q", false, true, false, false, nil)
		must.OK(t, err)
		_, err = far.Consume("q", "consumer", true, false, false, false, nil)
		must.OK(t, err)
		exists := func() bool { _, found := w.Brokers[0].Definitions().Queue("/", "q"); return found }
		w.CutOff(2)
		if w.Pass(50 * time.Second); !exists() {
			t.Fatal("the queue was deleted before net_ticktime")
		}
		if w.Pass(20 * time.Second); exists() {
			t.Error("the queue is still there after net_ticktime")
		}
	})
}
