package bench

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// 32 channels of one connection commit one message at a time to a quorum queue. In a cluster another node leads it.
func TestCommitRates(t *testing.T) {
	server := os.Getenv("RABBITMQ_SERVER")
	if server == "" {
		t.Skip("set RABBITMQ_SERVER to the start script of a RabbitMQ")
	}
	rounds := node.Setting(t, "BENCH_ROUNDS", 15)
	for _, count := range []int{1, 3} {
		t.Run(fmt.Sprint(count, " nodes"), func(t *testing.T) {
			brokers := [][]process{start(t, amqpd, count), startRabbitMQ(t, server, count), startFloor(t, count)}
			for _, work := range []string{"publish", "acknowledge", "move"} {
				var own, other, best []float64
				for round := range rounds {
					queue := fmt.Sprint(work, round)
					own = append(own, commitRate(t, brokers[0], work, queue))
					other = append(other, commitRate(t, brokers[1], work, queue))
					best = append(best, commitRate(t, brokers[2], work, queue))
				}
				t.Logf("%-11s commits/s: amqpd %6.0f, RabbitMQ %6.0f, ratio %.2f; a server that only syncs %6.0f, ratio %.2f",
					work, median(own), median(other), median(own)/median(other), median(best), median(best)/median(other))
			}
		})
	}
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }

// commitRate returns the commits per second, each of which publishes a message, acknowledges one, or does both.
func commitRate(t *testing.T, nodes []process, work, queue string) float64 {
	const channels, commits, prefetch = 32, 10_000, 10
	home, err := amqp.Dial("amqp://" + nodes[0].address)
	must.OK(t, err)
	defer home.Close()
	setup, err := home.Channel()
	must.OK(t, err)
	for _, name := range []string{queue, queue + ".out"} {
		_, err = setup.QueueDeclare(name, true, false, false, false, amqp.Table{"x-queue-type": "quorum"})
		must.OK(t, err)
		defer setup.QueueDelete(name, false, false, false)
	}
	message := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: make([]byte, 100)}
	must.OK(t, setup.Tx())
	for i := 0; i < commits+channels*prefetch && work != "publish"; i++ {
		must.OK(t, setup.Publish("", queue, false, false, message))
	}
	must.OK(t, setup.TxCommit())

	conn, err := amqp.Dial("amqp://" + nodes[len(nodes)-1].address)
	must.OK(t, err)
	defer conn.Close()
	var workers sync.WaitGroup
	var started, finished atomic.Int64
	var began time.Time
	begin := make(chan struct{})
	for range channels {
		ch, err := conn.Channel()
		must.OK(t, err)
		must.OK(t, errors.Join(ch.Qos(prefetch, 0, false), ch.Tx()))
		deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
		must.OK(t, err)
		workers.Go(func() {
			<-begin
			for err == nil && started.Add(1) <= commits && time.Since(began) < time.Second {
				if work != "publish" {
					err = (<-deliveries).Ack(false)
				}
				if work != "acknowledge" {
					err = errors.Join(err, ch.Publish("", queue+".out", false, false, message))
				}
				err = errors.Join(err, ch.TxCommit())
				finished.Add(1)
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
	began = time.Now()
	close(begin)
	workers.Wait()
	return float64(finished.Load()) / time.Since(began).Seconds()
}
