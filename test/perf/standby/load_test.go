package standby

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/internal/points"
	"amqpd/test/node"
)

var amqpd *node.Binary

func TestMain(m *testing.M) { os.Exit(node.Main(m, &amqpd)) }

var quorum = amqp.Table{"x-queue-type": "quorum"}

// atDefault undoes the short interval of package points.
const atDefault = "--interval=10s"

// figure prints a measurement, and fails the test if it is above its limit. A limit of 0 means none.
func figure(t *testing.T, name string, value, limit float64, unit string) {
	t.Helper()
	switch {
	case limit == 0:
		t.Logf("%s: %.3f %s", name, value, unit)
	case value <= limit:
		t.Logf("%s: %.2f %s (at most %g)", name, value, unit, limit)
	default:
		t.Errorf("%s: %.2f %s, which is MORE than %g", name, value, unit, limit)
	}
}

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1000 }

func megabytes(bytes int64) float64 { return float64(bytes) / node.MB }

// timed runs a command that must succeed, and returns its seconds.
func timed(t *testing.T, arguments ...string) float64 {
	t.Helper()
	began := time.Now()
	if out, code := amqpd.Run(t, arguments...); code != 0 {
		t.Fatalf("amqpd %q: exit code %d\n%s", arguments, code, out)
	}
	return time.Since(began).Seconds()
}

func names(prefix string, count int) (list []string) {
	for i := range count {
		list = append(list, fmt.Sprint(prefix, i))
	}
	return list
}

// confirming declares a queue, and returns a channel with confirms.
func confirming(t *testing.T, n *node.Node, queue string, arguments amqp.Table) *amqp.Channel {
	ch := n.Channel()
	_, err := ch.QueueDeclare(queue, true, false, false, false, arguments)
	must.OK(t, err)
	must.OK(t, ch.Confirm(false))
	return ch
}

// fill publishes count messages to the queues in turn. Half of each body is random, so that compression halves it.
func fill(t *testing.T, n *node.Node, queues []string, count, size int) {
	ch := n.Channel()
	defer ch.Close()
	must.OK(t, ch.Confirm(false))
	random, body := rand.NewChaCha8([32]byte{}), make([]byte, size)
	var confirms []*amqp.DeferredConfirmation
	for i := range count {
		_, _ = random.Read(body[:size/2])
		confirm, err := ch.PublishWithDeferredConfirm("", queues[i%len(queues)], false, false, amqp.Publishing{DeliveryMode: 2, Body: body})
		must.OK(t, err)
		confirms = append(confirms, confirm)
		if len(confirms)*size < 8*node.MB && i < count-1 {
			continue
		}
		for _, confirm := range confirms {
			must.Equal(t, confirm.Wait(), true)
		}
		confirms = confirms[:0]
	}
}

// repeat calls step again and again, with a pause in between, until step fails or the returned function is called. That
// function returns how long the successful steps took, in ascending order.
func repeat(pause time.Duration, step func() bool) (end func() []time.Duration) {
	var took []time.Duration
	var running sync.WaitGroup
	stop := make(chan struct{})
	running.Go(func() {
		for began := time.Now(); step(); began = time.Now() {
			took = append(took, time.Since(began))
			time.Sleep(pause)
			select {
			case <-stop:
				return
			default:
			}
		}
	})
	return func() []time.Duration {
		close(stop)
		running.Wait()
		slices.Sort(took)
		return took
	}
}

// publishing is a step for repeat. It publishes 1 KB that cannot be compressed to one of the queues, and waits for the confirm.
func publishing(ch *amqp.Channel, queues ...string) func() bool {
	random, body := rand.NewChaCha8([32]byte{1}), make([]byte, 1000)
	return func() bool {
		_, _ = random.Read(body)
		queue := queues[random.Uint64()%uint64(len(queues))]
		confirm, err := ch.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{DeliveryMode: 2, Body: body})
		return err == nil && confirm.Wait()
	}
}

// percentile is for the result of repeat, in milliseconds.
func percentile(t *testing.T, sorted []time.Duration, percent int) float64 {
	t.Helper()
	if len(sorted) == 0 {
		t.Fatal("the client has done nothing")
	}
	return milliseconds(sorted[(len(sorted)-1)*percent/100])
}

// awaitPoint waits for a complete point whose round began after a time, and returns the seconds since that time. Unlike
// Standby.Take, it starts no round.
func awaitPoint(t *testing.T, s *points.Standby, since time.Time) float64 {
	must.Eventually(t, "the standby has a complete point", func() bool {
		time.Sleep(100 * time.Millisecond)
		return s.Status().Point.Began.After(since)
	})
	return time.Since(since).Seconds()
}

// greatestAge watches the newest complete point for some time. Its age counts from the beginning of its round, in seconds.
func greatestAge(s *points.Standby, span time.Duration) (age float64) {
	for end := time.Now().Add(span); time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
		age = max(age, time.Since(s.Status().Point.Began).Seconds())
	}
	return age
}
