package broker

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/broker/peers/forwardwire"
	"amqpd/internal/cluster"
	"amqpd/internal/plumbing/block"
)

// forwardTap is the receiving end of forwarders' connections. It can drop acks.
type forwardTap struct {
	dropsAcks atomic.Bool
}

func tapForwards(b *Broker) *forwardTap {
	tap := new(forwardTap)
	intercept(b, serviceForward, func(_ cluster.Peer, nc net.Conn) net.Conn { return &tappedForward{Conn: nc, tap: tap} })
	return tap
}

type tappedForward struct {
	net.Conn
	tap *forwardTap
}

func (c *tappedForward) Write(p []byte) (int, error) {
	if c.tap.dropsAcks.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

// replyAddress makes the client a requester, with a request through the queue q.
func (k *client) replyAddress(t *testing.T) string {
	call[amqp.BasicConsumeOk](k, 1, &amqp.BasicConsume{Queue: replyToAddress, ConsumerTag: "replies", NoAck: true})
	k.publish(1, "", "q", &amqp.PropertyList{ReplyTo: replyToAddress}, "question")
	return k.awaitGet(1, "q").properties(t).ReplyTo
}

// Each kind of message takes its own way through a forwarder.
func TestForward_RepliesOfAllKinds(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	asks, serves := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
	asks.durable(1, "q", nil)
	address := asks.replyAddress(t)
	call[amqp.ChannelOpenOk](serves, 2, &amqp.ChannelOpen{})
	call[amqp.TxSelectOk](serves, 2, &amqp.TxSelect{})
	for _, size := range []int{0, block.Large, 5 << 20} {
		for _, properties := range []*amqp.PropertyList{persistent, {Expiration: "0"}, {Expiration: "60000"}} {
			body := strings.Repeat("x", size)
			serves.publish(1, "", address, properties, body)
			serves.publish(2, "", address, properties, body+"1")
			serves.publish(2, "", address, properties, body+"12")
			call[amqp.TxCommitOk](serves, 2, &amqp.TxCommit{})
			for extra := range 3 {
				got := len(asks.deliver(1).body)
				if got != size+extra {
					t.Fatalf("%+v: got %d bytes, want %d", properties, got, size+extra)
				}
			}
		}
	}
	asks.bye()
	serves.bye()
}

// loneRequester returns a cluster of one node, a requester on it, and the envelope of a reply.
func loneRequester(t *testing.T) (*Broker, *client, []byte) {
	b := new(testCluster).settle(t, 1)[0]
	k := dial(t, b).guest()
	k.durable(1, "q", nil)
	env, err := amqp.AppendEnvelope(nil, "", k.replyAddress(t))
	if err != nil {
		t.Fatal(err)
	}
	return b, k, env
}

// A reply is delivered before the rest of its read, which can still end the connection.
func TestForward_ReplyBeforeAnErrorIsNotDeliveredTwice(t *testing.T) {
	t.Parallel()
	b, k, env := loneRequester(t)
	header := amqp.AppendHeaderPayload(nil, 1, &amqp.PropertyList{})
	for last := range uint64(2) { // the second round resends the first reply
		f, next := new(forwarder), fmt.Sprint(last)
		for i := range last + 1 {
			f.append(i+1, forwardwire.Resent, []uint64{0}, env, header, fmt.Append(nil, i))
		}
		f.append(3, forwardwire.Uploaded, []uint64{0}, make([]byte, 8))
		in := &receiver{b: b, t: newBatch(b)}
		err := in.read(bytes.NewReader(f.chunks[0].bytes))
		in.t.reset()
		in.t.end()
		got := k.deliver(1).body
		if !errors.Is(err, errNoUpload) || got != next {
			t.Fatalf("got %q, want %q; error %v", got, next, err)
		}
	}
	k.bye()
}

// Messages and direct replies whose acks were lost with the connection are resent, but not delivered again.
func TestForward_ResentRepliesAreNotDeliveredTwice(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	tap := tapForwards(nodes[0])
	asks, serves := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
	asks.durable(1, "q", nil)
	address := asks.replyAddress(t)
	asks.consume(1, "q", true)
	tap.dropsAcks.Store(true)
	for i := range 10 {
		if i == 5 {
			tap.dropsAcks.Store(false)
			nodes[0].cluster.(*testNode).cut()
		}
		for _, key := range []string{address, "q"} {
			body := fmt.Sprint(key, i)
			serves.publish(1, "", key, nil, body)
			got := asks.deliver(1).body
			if got != body {
				t.Fatalf("got %q, want %q", got, body)
			}
		}
	}
	asks.bye()
	serves.bye()
}

// A reply address has no virtual host, unlike the queues whose messages are refused in the same way.
func TestForward_ReplyForANodeThatIsDownIsRefused(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	asks := dial(t, nodes[0]).guest()
	asks.durable(1, "q", nil)
	requester := nodes[1].remoteRequester(asks.replyAddress(t))
	sent := newBatch(nodes[1])
	sent.add(&batchMessage{requester: requester}, nil)
	sent.refuseForNodeDown(&sent.remote[0])
	if !sent.msgs[0].refused {
		t.Error("the reply is not refused")
	}
	asks.bye()
}

// A trace describes the queues of each publish, and a reply has none.
func TestForward_ReplyDuringATrace(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	asks, serves := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
	asks.durable(1, "q", nil)
	address := asks.replyAddress(t)
	traceKinds(t, nodes[1])
	serves.publish(1, "", address, nil, "answer")
	asks.deliver(1)
	serves.bye()
}

func TestForward_MandatoryReplyWithoutARequesterIsReturned(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	asks, serves := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
	asks.durable(1, "q", nil)
	answer := publishing(1, "", asks.replyAddress(t), true, persistent, "answer")
	serves.confirms(1)
	serves.write(answer)
	want[amqp.BasicAck](serves, 1)
	asks.deliver(1)
	asks.bye()
	serves.write(answer)
	want[amqp.BasicReturn](serves, 1)
}
