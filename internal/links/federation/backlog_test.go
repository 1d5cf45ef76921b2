package federation

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/internal/auth"
	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/pki"
	"amqpd/internal/policy"
	"amqpd/store"
)

// lateMessage is a listener that publishes a message to a queue just before the first request to delete one.
type lateMessage struct {
	net.Listener
	once         sync.Once
	likeRabbitMQ bool // it hides the argument for which a quorum queue supports if-empty, and waits for a delete without
}

func (l *lateMessage) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return &lateConn{Conn: c, of: l}, err
}

type lateConn struct {
	net.Conn
	of      *lateMessage
	greeted bool
	input   bytes.Buffer
}

func (c *lateConn) Read(p []byte) (int, error) {
	if c.input.Len() > 0 {
		return c.input.Read(p)
	}
	frame := make([]byte, 8) // the protocol header, or the shortest frame
	_, err := io.ReadFull(c.Conn, frame)
	if err == nil && c.greeted {
		frame = append(frame, make([]byte, binary.BigEndian.Uint32(frame[3:]))...)
		_, err = io.ReadFull(c.Conn, frame[8:])
	}
	if err != nil {
		return 0, err
	}
	c.greeted = true
	if c.of.likeRabbitMQ {
		frame = bytes.Replace(frame, []byte(argPurpose), bytes.Repeat([]byte("z"), len(argPurpose)), 1)
	}
	var m amqp.QueueDelete
	if bytes.HasPrefix(frame[7:], []byte{0, 50, 0, 40}) && m.Parse(frame[11:len(frame)-1]) == nil && !(c.of.likeRabbitMQ && m.IfEmpty) {
		c.of.once.Do(func() {
			c.input.Write((&amqp.BasicPublish{RoutingKey: m.Queue}).Append(nil, binary.BigEndian.Uint16(frame[1:])))
			c.input.Write([]byte{2, frame[1], frame[2], 0, 0, 0, 14, 0, 60, 21: 0xce}) // the header of an empty body
		})
	}
	c.input.Write(frame)
	return c.input.Read(p)
}

// selfFederated is a broker that federates amq.fanout from its own amq.direct, into the queue "out".
type selfFederated struct {
	*broker.Broker
	t       *testing.T
	address net.Addr
}

func federateSelf(t *testing.T, late *lateMessage, backends ...auth.Step) *selfFederated {
	b, err := broker.Open(broker.Options{
		NodeName: "amqpd@test", DataDir: t.TempDir(), Sync: store.SyncOS, PasswordHashing: meta.HashSHA256, Backends: backends,
	})
	f := &selfFederated{Broker: b, t: t}
	f.must(err)
	t.Cleanup(func() { f.must(b.Stop(context.WithoutCancel(t.Context()))) })
	late.Listener, err = net.Listen("tcp", "127.0.0.1:0")
	f.must(err)
	f.address = late.Addr()
	go func() { _ = b.Serve(late) }()
	f.must(b.Apply(meta.Batch{Commands: []meta.Command{
		meta.PutQueue{Queue: meta.Queue{Vhost: "/", Name: "out", Kind: "classic", Durable: true}},
		meta.Bind{Binding: meta.Binding{Vhost: "/", Source: "amq.fanout", Destination: "out", DestinationType: "queue"}},
		meta.PutPolicy{Policy: meta.Policy{
			Vhost: "/", Name: "p", Pattern: "^amq.fanout$", ApplyTo: "all", Definition: policy.Definition{policy.FederationUpstream: "u"},
		}},
	}}))
	Run(b, slog.New(slog.DiscardHandler), pki.Options{})
	return f
}

func (f *selfFederated) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *selfFederated) setUpstream(kind string, ttl int64) {
	value := fmt.Appendf(nil, `{"uri":"amqp://%s","exchange":"amq.direct","reconnect-delay":0,"queue-type":%q,"message-ttl":%d}`, f.address, kind, ttl)
	f.must(f.Apply(meta.PutParameter{Parameter: meta.Parameter{Vhost: "/", Component: ComponentUpstream, Name: "u", Value: value}}))
}

func (f *selfFederated) await(what string, done func() bool) {
	f.t.Helper()
	for began := time.Now(); !done(); time.Sleep(time.Millisecond) {
		if time.Since(began) > 30*time.Second {
			f.t.Fatalf("waited in vain until %s: %+v", what, f.Links())
		}
	}
}

func (f *selfFederated) hasForwarded() bool {
	out, _ := f.Queue("/", "out")
	return out.Ready > 0
}

func (f *selfFederated) consumes(queue string) bool {
	q, _ := f.Queue("/", queue)
	return q.Consumers > 0
}

// A message reaches an outdated queue after the link has found it empty.
func TestExchangeLink_KeepsALateMessageOfItsOutdatedQueue(t *testing.T) {
	for _, kind := range []string{"classic", "quorum"} {
		t.Run(kind, func(t *testing.T) {
			f := federateSelf(t, new(lateMessage))
			for _, ttl := range []int64{3_600_000, 7_200_000} {
				f.setUpstream(kind, ttl)
				f.await("the queue is replaced", func() bool { return backlogTTL(f.Broker) == ttl })
			}
			if !f.hasForwarded() {
				t.Error("the message is lost")
			}
		})
	}
}

func TestExchangeLink_LeavesAQueueThatRefusesIfEmpty(t *testing.T) {
	usual := checkInterval
	t.Cleanup(func() { checkInterval = usual })
	checkInterval = 100 * time.Millisecond
	f := federateSelf(t, &lateMessage{likeRabbitMQ: true})
	f.setUpstream("quorum", 3_600_000)
	f.await("the queue exists", func() bool { return backlogTTL(f.Broker) > 0 })
	old := slices.Collect(f.Definitions().Queues("/"))[0]
	f.setUpstream("quorum", 7_200_000)
	f.await("the link uses the interim queue", func() bool { return f.consumes(interimName(old.Name)) })
	_, stays := f.Definitions().QueueByID(old.ID)
	if !stays {
		t.Fatal("the queue is deleted without if-empty, with the late message")
	}

	agent, err := f.As(broker.Actor{Operator: true}, "/")
	f.must(err)
	_, err = agent.Publish(broker.Message{RoutingKey: old.Name})
	f.must(err)
	f.await("the late message is forwarded", f.hasForwarded)

	f.await("the link is back at the interim queue", func() bool { return f.consumes(interimName(old.Name)) })
	f.must(f.Apply(meta.DeleteQueue{Vhost: "/", Name: old.Name}))
	f.await("the link uses its own name again", func() bool { return f.consumes(old.Name) })
}

// backlogTTL returns the message TTL of the only queue besides "out", or 0.
func backlogTTL(b *broker.Broker) int64 {
	queues := slices.Collect(b.Definitions().Queues("/"))
	if len(queues) != 2 {
		return 0
	}
	value, _ := queues[0].Arguments.Get("x-message-ttl")
	ttl, _ := value.Int()
	return ttl
}
