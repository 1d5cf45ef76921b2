package bench

import (
	"errors"
	"net"
	"sync"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// crowd is many clients of one node.
type crowd struct {
	*node.Node
	t       *testing.T
	clients []client
}

type client struct {
	*amqp.Connection
	ch         *amqp.Channel
	queue      string
	deliveries <-chan amqp.Delivery
}

// crowdSize returns CONNECTIONS, or as many as a node accepts with this machine's limit of open files.
func crowdSize(t *testing.T) int {
	want := int(node.Setting(t, "CONNECTIONS", 50))
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err != nil {
		t.Fatal(err)
	}
	if most := int(min(files.Max, 1<<30)) * 85 / 100; most < want {
		t.Logf("a process may open only %d files here, so there are %d connections instead of %d", files.Max, most, want)
		return most
	}
	return want
}

// dial connects client i. Each 10,000 clients have their own source address, because one has only some 28,000 ports.
func (c *crowd) dial(i int) (*amqp.Connection, error) {
	from := net.Dialer{Timeout: node.Patience}
	if i >= 10_000 {
		from.LocalAddr = &net.TCPAddr{IP: net.IPv4(127, 0, 1, byte(i/10_000))}
	}
	return amqp.DialConfig("amqp://"+c.Addr, amqp.Config{Dial: from.Dial, Heartbeat: time.Minute})
}

// each calls f for every client, 32 at a time, and returns the node's CPU time per client.
func (c *crowd) each(f func(i int, k *client) error) time.Duration {
	const atOnce = 32
	before, errs := c.CPU(), make([]error, atOnce)
	var workers sync.WaitGroup
	for w := range atOnce {
		workers.Go(func() {
			for i := w; i < len(c.clients) && errs[w] == nil; i += atOnce {
				errs[w] = f(i, &c.clients[i])
			}
		})
	}
	if workers.Wait(); errors.Join(errs...) != nil {
		c.t.Fatal(errors.Join(errs...))
	}
	return ((c.CPU() - before) / time.Duration(len(c.clients))).Round(time.Microsecond)
}

// subscribe opens a channel and consumes from a queue, or from an exclusive one if queue is "".
func (k *client) subscribe(queue string) (err error) {
	if k.ch, err = k.Channel(); err != nil {
		return err
	}
	if k.queue = queue; queue == "" {
		q, err := k.ch.QueueDeclare("", false, true, true, false, nil)
		if k.queue = q.Name; err != nil {
			return err
		}
	}
	k.deliveries, err = k.ch.Consume(k.queue, "", false, false, false, false, nil)
	return err
}

// exchange sends the client messages of 1 KB through its queue.
func (k *client) exchange(count int) error {
	for range count {
		if err := k.ch.Publish("", k.queue, false, false, amqp.Publishing{Body: make([]byte, 1000)}); err != nil {
			return err
		}
	}
	for range count {
		select {
		case d := <-k.deliveries:
			if err := d.Ack(false); err != nil {
				return err
			}
		case <-time.After(must.Timeout):
			return errors.New("a message does not arrive")
		}
	}
	return nil
}

// TestConnections measures the memory and CPU time of many connections with a consumer each, for `make connections`.
// Memory is the growth of the resident set as it is, without a forced garbage collection.
func TestConnections(t *testing.T) {
	count, idle := crowdSize(t), time.Duration(node.Setting(t, "CONNECTIONS_IDLE_SECONDS", 0))*time.Second
	for _, c := range []struct{ name, queue string }{{"on one queue", "shared"}, {"on exclusive queues", ""}} {
		t.Run(c.name, func(t *testing.T) {
			all := &crowd{Node: amqpd.Start(t), t: t, clients: make([]client, count)}
			all.DeclareQueues([]string{"shared"})
			empty := all.Footprint()
			each := func(bytes int64) float64 { return float64(bytes) / float64(count) / 1000 }
			cpu := all.each(func(i int, k *client) (err error) {
				if k.Connection, err = all.dial(i); err != nil {
					return err
				}
				return k.subscribe(c.queue)
			})
			t.Logf("%d connections with a consumer: %.1f KB and %v of CPU time each", count, each(all.RSS()-empty.RSS), cpu)
			if c.queue == "" {
				all.each(func(_ int, k *client) error { return k.exchange(20) })
				t.Logf("after 20 messages each: %.1f KB", each(all.RSS()-empty.RSS))
			}
			if before := all.CPU(); idle > 0 {
				time.Sleep(idle)
				t.Logf("idle for %v, with heartbeats: %.1f KB each, %.1f %% of a core",
					idle, each(all.RSS()-empty.RSS), 100*(all.CPU()-before).Seconds()/idle.Seconds())
			}
			t.Logf("closing: %v of CPU time each", all.each(func(_ int, k *client) error { return k.Close() }))
			all.Returns(t, empty, 1<<40, node.Patience) // the runtime returns memory at its own pace
		})
	}
}

// TestConnectionChurn measures the CPU time of a connection that is opened and closed.
func TestConnectionChurn(t *testing.T) {
	all := &crowd{Node: amqpd.Start(t), t: t, clients: make([]client, crowdSize(t))}
	cpu := all.each(func(i int, _ *client) error {
		c, err := all.dial(i)
		if err != nil {
			return err
		}
		return c.Close()
	})
	t.Logf("opening and closing a connection: %v of CPU time", cpu)
}
