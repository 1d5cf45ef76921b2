package federation

import (
	"bytes"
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
	"amqpd/broker"
	"amqpd/cluster/meta"
	"amqpd/policy"
	"amqpd/store"
)

// lateMessage is a listener that publishes a message to a queue just before the first request to delete one.
type lateMessage struct {
	net.Listener
	once sync.Once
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
	var m amqp.QueueDelete
	if bytes.HasPrefix(frame[7:], []byte{0, 50, 0, 40}) && m.Parse(frame[11:len(frame)-1]) == nil {
		c.of.once.Do(func() {
			c.input.Write((&amqp.BasicPublish{RoutingKey: m.Queue}).Append(nil, binary.BigEndian.Uint16(frame[1:])))
			c.input.Write([]byte{2, frame[1], frame[2], 0, 0, 0, 14, 0, 60, 21: 0xce}) // the header of an empty body
		})
	}
	c.input.Write(frame)
	return c.input.Read(p)
}

// A message reaches an outdated queue after the link has found it empty.
func TestExchangeLink_KeepsALateMessageOfItsOutdatedQueue(t *testing.T) {
	for _, kind := range []string{"classic", "quorum"} {
		t.Run(kind, func(t *testing.T) {
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			b, err := broker.Open(broker.Options{NodeName: "amqpd@test", DataDir: t.TempDir(), Sync: store.SyncOS, PasswordHashing: meta.HashSHA256})
			must(err)
			defer func() { must(b.Stop(t.Context())) }()
			l, err := net.Listen("tcp", "127.0.0.1:0")
			must(err)
			go func() { _ = b.Serve(&lateMessage{Listener: l}) }()
			must(b.Apply(meta.Batch{Commands: []meta.Command{
				meta.PutQueue{Queue: meta.Queue{Vhost: "/", Name: "out", Kind: "classic", Durable: true}},
				meta.Bind{Binding: meta.Binding{Vhost: "/", Source: "amq.fanout", Destination: "out", DestinationType: "queue"}},
				meta.PutPolicy{Policy: meta.Policy{
					Vhost: "/", Name: "p", Pattern: "^amq.fanout$", ApplyTo: "all", Definition: policy.Definition{policy.FederationUpstream: "u"},
				}},
			}}))
			Run(b, slog.New(slog.DiscardHandler))
			for _, ttl := range []int64{3_600_000, 7_200_000} {
				value := fmt.Appendf(nil, `{"uri":"amqp://%s","exchange":"amq.direct","reconnect-delay":0,"queue-type":%q,"message-ttl":%d}`,
					l.Addr(), kind, ttl)
				must(b.Apply(meta.PutParameter{Parameter: meta.Parameter{Vhost: "/", Component: ComponentUpstream, Name: "u", Value: value}}))
				for began := time.Now(); backlogTTL(b) != ttl; time.Sleep(time.Millisecond) {
					if time.Since(began) > time.Minute {
						t.Fatalf("the queue is not replaced: %+v", b.Links())
					}
				}
			}
			if out, _ := b.Queue("/", "out"); out.Ready == 0 {
				t.Error("the message is lost")
			}
		})
	}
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
