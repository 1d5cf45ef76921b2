package broker

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/broker/clients/wire"
	"amqpd/internal/broker/parttest"
	"amqpd/internal/plumbing/block"
	"amqpd/internal/protocol/amqp091"
	"amqpd/internal/stream"
)

func dialTLS(t testing.TB, b *Broker) *client {
	mine, theirs := parttest.TLSPair(t)
	b.start(theirs, amqp091.Protocol())
	return newClient(t, mine)
}

// A consumer reads only after the last publish, so its bodies wait in their blocks while later ones are received.
func TestLargeBodiesOutlastTheirMessages(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	sizes := []int{block.Large - 1, block.Large, 131064, 131065, 300_000, 300_000, 10, 1 << 20, 1 << 20, 1 << 20, 5 << 20, 5 << 20, 300_000}
	for i, c := range []struct {
		publisher, consumer int // nodes; the queue is on the first
		dial                func(testing.TB, *Broker) *client
		frame               uint32
		noAck               bool
		props               *amqp.PropertyList
	}{
		{0, 0, dial, 131072, true, nil},
		{0, 0, dialTLS, 32768, false, persistent},
		{0, 0, pipe, 131072, false, &amqp.PropertyList{Headers: amqp.Table{{Key: "long", Value: amqp.LongStr(parttest.Patterned(0, 5000))}}}},
		{1, 1, dial, 131072, true, nil},
		{1, 1, dialTLS, 131072, false, persistent},
	} {
		name := fmt.Sprint("q", i)
		declareOn(t, nodes[0], name)
		publisher, consumer := c.dial(t, nodes[c.publisher]).guest(), c.dial(t, nodes[c.consumer])
		consumer.frame = c.frame
		consumer.guest().consume(1, name, c.noAck)
		publisher.confirms(1)
		for n, size := range sizes {
			publisher.publish(1, "", name, c.props, parttest.Patterned(n, size))
			want[amqp.BasicAck](publisher, 1)
		}
		for n, size := range sizes {
			if d := consumer.deliver(1); d.body != parttest.Patterned(n, size) {
				t.Fatalf("case %d: message %d has changed", i, n)
			}
		}
		publisher.bye()
		consumer.bye()
	}
}

// lenders returns the addresses of the blocks that a connection's waiting output refers to.
func lenders(c *conn) (blocks []uintptr) {
	c.out.Mu.Lock()
	defer c.out.Mu.Unlock()
	for _, b := range reflect.ValueOf(&c.out).Elem().FieldByName("waiting").FieldByName("lenders").Seq2() {
		blocks = append(blocks, b.Pointer())
	}
	return slices.DeleteFunc(slices.Compact(blocks), func(b uintptr) bool { return b == 0 })
}

// holdWriter stops all writes to a connection until the result is called.
func holdWriter(c *conn) (resume func()) {
	c.out.Claim()
	return func() { c.out.SendFile(wire.Backlog{}, stream.Extent{}) }
}

func TestLargeBodyIsSharedAndCounted(t *testing.T) {
	t.Parallel()
	for _, props := range []*amqp.PropertyList{nil, persistent} {
		b := open(t, Options{})
		k := dial(t, b).guest()
		c := b.theOnly(t)
		k.channel(2)
		k.durable(1, "passes", nil)
		k.durable(1, "stores", nil)
		for _, q := range []string{"passes", "stores"} {
			call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: q, Exchange: "amq.fanout"})
		}
		k.consume(1, "passes", true)
		k.consume(2, "stores", false)
		resume := holdWriter(c)
		body := parttest.Patterned(1, 200_000)
		k.publish(1, "amq.fanout", "", props, body)
		eventually(t, "both deliveries are counted", func() bool { return c.out.Size() > 2*int64(len(body)) })
		if got := lenders(c); len(got) != 2 || got[0] != got[1] {
			t.Errorf("the deliveries refer to the blocks %x", got)
		}
		resume()
		for range 2 {
			k.method()
			if _, got := k.content(); got != body {
				t.Error("the body has changed")
			}
		}
		k.bye()
	}
}

// Of the large deliveries to a client that dies, only those that were started come back as redelivered. Frames inside
// a body do not count as deliveries.
func TestLargeDeliveriesThatWereNeverSent(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	dead := dial(t, b).guest()
	c := b.theOnly(t)
	k := dial(t, b).guest()
	k.durable(1, "q", nil)
	dead.consume(1, "q", false)
	body := string(amqp.AppendDeliver(nil, 1, "c", 1, false, []byte{0, 0})) + parttest.Patterned(1, 200_000)
	k.publish(1, "", "q", nil, body)
	dead.deliver(1)
	resume := holdWriter(c)
	k.publish(1, "", "q", nil, body)
	k.publish(1, "", "q", nil, body)
	eventually(t, "two bodies wait", func() bool { return len(lenders(c)) == 2 })
	c.out.Close()
	resume()
	c.hangUp()
	for i := range 3 {
		if d := k.awaitGet(1, "q"); d.body != body || d.Redelivered != (i == 0) {
			t.Errorf("message %d: redelivered is %t", i, d.Redelivered)
		}
	}
	k.bye()
}
