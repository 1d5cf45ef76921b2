package turns

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"amqpd/amqp"
	"amqpd/test/internal/figure"
	"amqpd/test/internal/flood"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

const (
	workers   = 16
	job       = 10 * time.Millisecond
	quietBody = "quiet" // the busy key's bodies are longer
)

func measureQuietKey(t *testing.T) {
	backlog := scaled(1_000_000)
	n := amqpd.Start(t)
	fill(t, n, "fair", fair, backlog, 16, oneKey)
	atMost(t, "fair: the quiet key's place among the next deliveries, at worst", float64(worstPlace(t, n, "fair")), 2, "deliveries")
	waits := quietWaits(t, n, "fair", max(3*percent, 20))
	figure.Note(t, "fair: the quiet key's median wait, from its publish", 1000*waits[len(waits)/2].Seconds(), "ms")
	atMost(t, "fair: its p99", 1000*waits[(len(waits)-1)*99/100].Seconds(), 20, "ms")

	waitInLine(t, "plain", n, backlog)
	n.Kill()
	withRabbitMQ(t, func(n *node.Node) { waitInLine(t, "RabbitMQ", n, backlog) })
}

func confirming(t *testing.T, n *node.Node) *amqp091.Channel {
	ch := n.Channel()
	must.OK(t, ch.Confirm(false))
	return ch
}

func publishQuiet(t *testing.T, ch *amqp091.Channel, queue string) {
	m := amqp091.Publishing{DeliveryMode: amqp091.Persistent, Headers: amqp091.Table{keyHeader: "quiet"}, Body: []byte(quietBody)}
	confirm, err := ch.PublishWithDeferredConfirm("", queue, false, false, m)
	must.OK(t, err)
	must.Equal(t, confirm.Wait(), true)
}

// subscribe starts a consumer with a prefetch of 1.
func subscribe(t *testing.T, n *node.Node, queue string) (*amqp091.Channel, <-chan amqp091.Delivery) {
	ch := n.Channel()
	must.OK(t, ch.Qos(1, 0, false))
	deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
	must.OK(t, err)
	return ch, deliveries
}

// worstPlace publishes quiet messages while a lone worker is busy, and returns the most deliveries up to and including one of them.
func worstPlace(t *testing.T, n *node.Node, queue string) (worst int) {
	publisher := confirming(t, n)
	ch, deliveries := subscribe(t, n, queue)
	defer ch.Close()
	d := <-deliveries
	for range 20 {
		publishQuiet(t, publisher, queue)
		place := 0
		for place == 0 || string(d.Body) != quietBody {
			must.OK(t, d.Ack(false))
			d = <-deliveries
			place++
		}
		worst = max(worst, place)
		must.OK(t, d.Ack(false))
		d = <-deliveries
	}
	return worst
}

// startWorkers starts the pool. Each worker calls got before a job.
func startWorkers(t *testing.T, n *node.Node, queue string, got func(body []byte)) (stop func()) {
	var channels []*amqp091.Channel
	var working sync.WaitGroup
	for range workers {
		ch, deliveries := subscribe(t, n, queue)
		channels = append(channels, ch)
		working.Go(func() {
			for d := range deliveries {
				got(d.Body)
				time.Sleep(job)
				_ = d.Ack(false) // it fails after stop
			}
		})
	}
	return func() {
		for _, ch := range channels {
			must.OK(t, ch.Close())
		}
		working.Wait()
	}
}

// quietWaits returns the times from the publish of a quiet message to the start of its job, in ascending order.
func quietWaits(t *testing.T, n *node.Node, queue string, samples int) (waits []time.Duration) {
	started := make(chan time.Time, samples)
	defer startWorkers(t, n, queue, func(body []byte) {
		if string(body) == quietBody {
			started <- time.Now()
		}
	})()
	publisher := confirming(t, n)
	for i := range samples {
		time.Sleep(job + job*time.Duration(i%10)/10) // so that the publishes do not keep step with the jobs
		published := time.Now()
		publishQuiet(t, publisher, queue)
		select {
		case at := <-started:
			waits = append(waits, at.Sub(published))
		case <-time.After(node.Patience):
			t.Fatal("the quiet key's message is not delivered")
		}
	}
	slices.Sort(waits)
	return waits
}

// waitInLine measures a queue that delivers in the order of arrival. The workers would need over ten minutes for a million jobs, so
// that wait is calculated from their pace. A consumer without jobs then shows that the quiet message is indeed the last.
func waitInLine(t *testing.T, name string, n *node.Node, backlog int) {
	fill(t, n, "plain", plain, backlog, 16, oneKey)
	publishQuiet(t, confirming(t, n), "plain")
	var jobs atomic.Int64
	stop := startWorkers(t, n, "plain", func([]byte) { jobs.Add(1) })
	before, began := jobs.Load(), time.Now()
	time.Sleep(max(3*time.Second*time.Duration(percent)/100, 200*time.Millisecond))
	pace := float64(jobs.Load()-before) / time.Since(began).Seconds()
	stop()
	figure.Note(t, name+": the quiet key's wait, calculated from the workers' pace", float64(backlog)/pace, "s")

	c := flood.Dial(t, n.Addr)
	defer c.Conn.Close()
	began = time.Now()
	c.Subscribe("plain")
	ahead := 0
	for string(c.Body()) != quietBody {
		ahead++
		if ahead%flood.PerAck == 0 {
			c.Send(1, amqp.BasicAck{DeliveryTag: uint64(ahead), Multiple: true})
		}
	}
	figure.Note(t, name+": still ahead of it when the workers stop", float64(ahead), "messages")
	figure.Note(t, name+": its measured wait if the remaining jobs take no time", time.Since(began).Seconds(), "s")
}
