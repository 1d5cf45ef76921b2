package broker

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"math/big"
	"net"
	"slices"
	"strings"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/block"
	"amqpd/internal/socket"
	"amqpd/protocol/amqp091"
)

// tlsPair is like tcpPair, after a TLS handshake.
func tlsPair(t testing.TB) (client, server net.Conn) {
	t.Helper()
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	mine, theirs := tcpPair(t)
	c := tls.Client(mine, &tls.Config{InsecureSkipVerify: true})
	s := socket.Server(theirs, &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}})
	shaken := make(chan error)
	go func() { shaken <- c.Handshake() }()
	if a, b := s.Handshake(), <-shaken; a != nil || b != nil {
		t.Fatal(a, b)
	}
	return c, s
}

func dialTLS(t testing.TB, b *Broker) *client {
	mine, theirs := tlsPair(t)
	b.start(theirs, amqp091.Protocol())
	return newClient(t, mine)
}

// patterned returns a body that differs from others in every part, so that a block which is reused too early shows.
func patterned(i, size int) string {
	return strings.Repeat(fmt.Sprintf("<%04d>.", i), size/7+1)[:size]
}

// A consumer reads only after the last publish, so its bodies wait in their blocks while later ones are received.
func TestLargeBodiesOutlastTheirMessages(t *testing.T) {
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
		{0, 0, pipe, 131072, false, &amqp.PropertyList{Headers: amqp.Table{{Key: "long", Value: amqp.LongStr(patterned(0, 5000))}}}},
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
			publisher.publish(1, "", name, c.props, patterned(n, size))
			want[amqp.BasicAck](publisher, 1)
		}
		for n, size := range sizes {
			if d := consumer.deliver(1); d.body != patterned(n, size) {
				t.Fatalf("case %d: message %d has changed", i, n)
			}
		}
		publisher.bye()
		consumer.bye()
	}
}

// lenders returns the blocks that a connection's waiting output refers to.
func lenders(c *conn) []*block.Block {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	return slices.DeleteFunc(slices.Compact(slices.Clone(c.out.lenders)), func(b *block.Block) bool { return b == nil })
}

// holdWriter stops all writes to a connection until the result is called.
func holdWriter(c *conn) (resume func()) {
	c.out.claim()
	return func() { c.out.mu.Lock(); c.out.stopWriting(); c.out.mu.Unlock(); c.out.flush() }
}

func TestLargeBodyIsSharedAndCounted(t *testing.T) {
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
		body := patterned(1, 200_000)
		k.publish(1, "amq.fanout", "", props, body)
		eventually(t, "both deliveries are counted", func() bool { return c.out.size.Load() > 2*int64(len(body)) })
		if got := lenders(c); len(got) != 2 || got[0] != got[1] {
			t.Errorf("the deliveries refer to the blocks %p", got)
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
	b := open(t, Options{})
	dead := dial(t, b).guest()
	c := b.theOnly(t)
	k := dial(t, b).guest()
	k.durable(1, "q", nil)
	dead.consume(1, "q", false)
	body := string(amqp.AppendDeliver(nil, 1, "c", 1, false, []byte{0, 0})) + patterned(1, 200_000)
	k.publish(1, "", "q", nil, body)
	dead.deliver(1)
	resume := holdWriter(c)
	k.publish(1, "", "q", nil, body)
	k.publish(1, "", "q", nil, body)
	eventually(t, "two bodies wait", func() bool { return len(lenders(c)) == 2 })
	c.out.close()
	resume()
	c.hangUp()
	for i := range 3 {
		if d := k.awaitGet(1, "q"); d.body != body || d.Redelivered != (i == 0) {
			t.Errorf("message %d: redelivered is %t", i, d.Redelivered)
		}
	}
	k.bye()
}

func TestPeerBufferLeavesSharedBlocksAlone(t *testing.T) {
	sizes := []int{10, readLarge + 1, readLarge + 1, 100, 2 << 20, readLarge, 20, 1 << 20}
	var stream bytes.Buffer
	for i, size := range sizes {
		stream.WriteString(patterned(i, size))
	}
	r := peerBuffer{readBuffer: newReadBuffer(readSmall)}
	var kept []string
	var frames [][]byte
	for i := 0; i < len(sizes); {
		b, err := r.read(&stream)
		if err != nil {
			t.Fatal(err)
		}
		used := 0
		for ; i < len(sizes) && len(b)-used >= sizes[i]; i++ {
			frame := b[used : used+sizes[i]]
			if used += sizes[i]; string(frame) != patterned(i, sizes[i]) {
				t.Fatalf("frame %d has changed", i)
			}
			if sizes[i] > readLarge {
				r.block.Retain(1)
				kept, frames = append(kept, string(frame)), append(frames, frame)
			}
		}
		r.consume(used, append(sizes, 0)[i])
	}
	if !slices.EqualFunc(kept, frames, func(a string, b []byte) bool { return a == string(b) }) || r.block != nil {
		t.Error("a retained frame was overwritten, or the buffer keeps a block")
	}
}
