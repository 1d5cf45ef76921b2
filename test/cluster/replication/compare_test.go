package replication

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/broker"
	"amqpd/test/node/memcluster"
)

// compareOn compares the replicas of a queue through node i, and fails the test if any differ. It returns why some were
// not compared.
func compareOn(w *memcluster.Cluster, i int, queue string) (messages uint64, incomplete error) {
	w.T.Helper()
	q, _ := w.Brokers[i].Definitions().Queue("/", queue)
	results := w.Brokers[i].CompareReplicas(w.T.Context(), q)
	for _, r := range results {
		if r.Differs || len(results) != 2 {
			w.T.Errorf("%s: %+v", queue, results)
		}
		messages += r.Compared
		incomplete = errors.Join(incomplete, r.Incomplete)
	}
	return messages, incomplete
}

// churn publishes to a queue and consumes from it, more slowly, until ctx ends.
func churn(ctx context.Context, w *memcluster.Cluster, clients *sync.WaitGroup, queue string) {
	publisher, consumer := w.Dial(2), w.Dial(2)
	w.Must(consumer.Qos(5, 0, false))
	deliveries, err := consumer.Consume(queue, "", false, false, false, false, nil)
	w.Must(err)
	clients.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			m := amqp.Publishing{DeliveryMode: uint8(1 + i%2), Priority: uint8(i % 5), Body: fmt.Appendf(nil, "%1000d", i)}
			if i == 20 {
				m.Body = make([]byte, 5<<20)
			}
			if err := publisher.Publish("", queue, false, false, m); err != nil {
				w.T.Error(err)
			}
			w.Pass(11 * time.Millisecond)
		}
	})
	clients.Go(func() {
		for ctx.Err() == nil {
			select {
			case d := <-deliveries:
				if queue != "stream" && d.DeliveryTag%3 == 0 {
					_ = d.Reject(true)
				} else {
					_ = d.Ack(false)
				}
				w.Pass(13 * time.Millisecond)
			case <-ctx.Done():
			}
		}
	})
}

func TestCompare_HealthyUnderTraffic(t *testing.T) {
	queues := map[string]amqp.Table{
		"priorities": {"x-max-priority": 4},
		"expiring":   {"x-message-ttl": 100, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "priorities"},
		"quorum":     {"x-queue-type": "quorum", "x-delivery-limit": 5},
		"stream":     {"x-queue-type": "stream", "x-max-length-bytes": 100_000, "x-stream-max-segment-size-bytes": 20_000},
	}
	memcluster.Run(t, 3, func(w *memcluster.Cluster) {
		w.Mirror()
		var clients sync.WaitGroup
		defer clients.Wait()
		ctx, cancel := context.WithCancel(w.T.Context())
		defer cancel()
		home := w.Dial(0)
		for name, arguments := range queues {
			_, err := home.QueueDeclare(name, true, false, false, false, arguments)
			w.Must(err)
			churn(ctx, w, &clients, name)
		}
		becomeEqual := func(via int) {
			for name := range queues {
				w.Eventually(name+" is equal", func() bool {
					messages, err := compareOn(w, via, name)
					return err == nil && messages > 0
				})
			}
		}
		for i := range 12 {
			becomeEqual(i % 3)
		}

		clients.Go(func() {
			w.Pass(5 * time.Millisecond) // into a comparison
			w.CutOff(0)
		})
		for name := range queues {
			w.Eventually("the old leader is not compared", func() bool {
				_, err := compareOn(w, 1, name)
				return fmt.Sprint(err) == "amqpd@1 is down"
			})
		}
		w.Network.Mend()
		becomeEqual(1)
	})
}

func TestCompare_Backlog(t *testing.T) {
	const count = 5000 // several pages, and several steps of a purge
	memcluster.Run(t, 3, func(w *memcluster.Cluster) {
		w.Mirror()
		ch := w.Dial(0)
		_, err := ch.QueueDeclare("q", true, false, false, false, nil)
		w.Must(err)
		for i := range count {
			w.Must(ch.Publish("", "q", false, false, amqp.Publishing{Body: fmt.Append(nil, i)}))
		}
		w.Pass(5 * time.Second)
		if messages, err := compareOn(w, 1, "q"); messages != 2*count || err != nil {
			w.T.Errorf("%d messages were compared: %v", messages, err)
		}

		q, _ := w.Brokers[0].Definitions().Queue("/", "q")
		ctx, cancel := context.WithTimeout(w.T.Context(), 3*time.Millisecond)
		defer cancel()
		for _, r := range w.Brokers[0].CompareReplicas(ctx, q) {
			if r.Compared == count || r.Incomplete == nil {
				w.T.Errorf("the comparison has outlasted its caller: %+v", r)
			}
		}

		w.Must(w.Brokers[0].MoveLead(broker.Actor{}, q, memcluster.Name(1)))
		_, err = compareOn(w, 2, "q")
		w.Must(err)
		_, err = ch.QueuePurge("q", true)
		w.Must(err)
		_, err = compareOn(w, 1, "q")
		w.Must(err)
		w.Stop(2)
		if _, err := compareOn(w, 0, "q"); !strings.Contains(fmt.Sprint(err), "amqpd@3") {
			w.T.Errorf("a stopped node is reported as: %v", err)
		}
	})
}
