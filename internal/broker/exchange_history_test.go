package broker

import (
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/broker/queues/recenthistory"
	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
)

// busy is an agreement that runs a hook between the commit of a binding and its follow-up work.
type busy struct {
	agreement
	meanwhile func()
}

func (a *busy) propose(p proposal) (followUp, error) {
	done, err := a.agreement.propose(p)
	if _, binds := p.command.(meta.Bind); binds {
		a.meanwhile()
	}
	return done, err
}

// A message that is routed through a new binding is not also replayed to it.
func TestHistory_EndsWithTheBinding(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	k, other := dial(t, b).guest(), dial(t, b).guest()
	call[amqp.ExchangeDeclareOk](k, 1, &amqp.ExchangeDeclare{Exchange: "old", Type: "x-recent-history"})
	k.durable(1, "q", nil)
	other.confirms(1)
	other.publish(1, "old", "", persistent, "before")
	answers(t, other, 1)
	b.definitions.agreement = &busy{b.definitions.agreement, func() {
		other.publish(1, "old", "", persistent, "behind")
		answers(t, other, 2)
	}}
	call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "q", Exchange: "old"})
	got := map[string]int{}
	for range 2 {
		got[k.awaitGet(1, "q").body]++
	}
	if d, more := k.get(1, "q", true); more || got["before"] != 1 || got["behind"] != 1 {
		t.Errorf("got %v, and %q", got, d.body)
	}
	other.bye()
	k.bye()
}

// heard publishes numbered messages to the exchange "old" through several nodes in turn, waiting for
// each confirm.
func heard(t *testing.T, n int, nodes ...*Broker) {
	t.Helper()
	clients := make([]*client, len(nodes))
	for i, b := range nodes {
		clients[i] = dial(t, b).guest()
		clients[i].confirms(1)
	}
	for i := range n {
		k := clients[i%len(nodes)]
		k.publish(1, "old", "", persistent, fmt.Sprint(i))
		answers(t, k, uint64(i/len(nodes)+1))
	}
	for _, k := range clients {
		k.bye()
	}
}

// declareOld declares the recent-history exchange "old" with the given length.
func declareOld(k *client, length int64) {
	k.t.Helper()
	call[amqp.ExchangeDeclareOk](k, 1, &amqp.ExchangeDeclare{Exchange: "old", Type: "x-recent-history", Arguments: amqp.Table{{Key: "x-recent-history-length", Value: amqp.Long(length)}}})
}

// bindOld binds a queue to "old" and returns the replayed messages.
func bindOld(k *client, queue string) (got []string) {
	k.t.Helper()
	call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: queue, Exchange: "old"})
	for {
		d, more := k.get(1, queue, true)
		if !more {
			return got
		}
		got = append(got, d.body)
	}
}

// A queue gets the latest messages from all nodes in order, whichever node binds it and whichever
// leads it.
func TestHistories_OfAllNodes(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 3)
	k := dial(t, nodes[2]).guest()
	declareOld(k, 5)
	heard(t, 12, nodes[0], nodes[1])
	want := []string{"7", "8", "9", "10", "11"}
	for i, leads := range nodes {
		home, queue := dial(t, leads).guest(), fmt.Sprint("q", i)
		home.durable(1, queue, nil)
		if got := bindOld(k, queue); !slices.Equal(got, want) {
			t.Errorf("a queue of node %d got %q, want %q", i+1, got, want)
		}
		home.bye()
	}
	k.bye()
}

// A node that fails to return its history is skipped, and logged once.
func TestHistories_WithoutANode(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		name   string
		lose   func(b *Broker)
		logged int
	}{
		{"it is down", func(b *Broker) { stop(t, b) }, 0},
		{"it is of a release without histories", func(b *Broker) { b.cluster.Handle("shared/"+recenthistory.Service, nil) }, 1},
		{"it ends in the middle", func(b *Broker) {
			peer.Answer(b.node, recenthistory.Service, testTimeout, func(w recenthistory.Request) recenthistory.Part {
				if w.From > 0 {
					b.cluster.(*testNode).cut()
				}
				part := b.localHistory(w)
				part.Next = 1
				return part
			})
		}, 1},
		{"it says nothing", func(b *Broker) {
			b.node.HandleShared(recenthistory.Service, func(_ cluster.Peer, conn net.Conn) { _, _ = io.Copy(io.Discard, conn) })
		}, 1},
	} {
		t.Run(row.name, func(t *testing.T) {
			w, log := new(testCluster), &auditTrail{}
			nodes := w.settle(t, 2)
			b, err := Open(Options{
				NodeName: "amqpd@3", DataDir: t.TempDir(), PasswordHashing: meta.HashSHA256, HandshakeTimeout: testTimeout,
				LoopbackUsers: []string{}, Join: w.join, Log: log.logger(slog.LevelWarn),
			})
			if err != nil {
				t.Fatal(err)
			}
			defer stop(t, b)
			k := dial(t, b).guest()
			declareOld(k, 5)
			heard(t, 6, nodes[0], nodes[1], b)
			row.lose(nodes[0])
			for _, queue := range []string{"q", "r"} {
				k.durable(1, queue, nil)
				if got, want := bindOld(k, queue), []string{"1", "2", "4", "5"}; !slices.Equal(got, want) {
					t.Errorf("got %q, want %q", got, want)
				}
			}
			k.bye()
			log.mu.Lock()
			defer log.mu.Unlock()
			if n := strings.Count(log.buf.String(), "could not fetch an exchange's history"); n != row.logged {
				t.Errorf("logged %d times, want %d: %s", n, row.logged, &log.buf)
			}
		})
	}
}

// A message that another node routes through a new binding is not also replayed to it.
func TestHistories_EndWithTheBinding(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	k, other := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
	declareOld(k, 20)
	k.durable(1, "q", nil)
	other.confirms(1)
	other.publish(1, "old", "", persistent, "before")
	answers(t, other, 1)
	nodes[0].definitions.agreement = &busy{nodes[0].definitions.agreement, func() {
		other.publish(1, "old", "", persistent, "behind")
		answers(t, other, 2)
	}}
	got := bindOld(k, "q")
	if slices.Sort(got); !slices.Equal(got, []string{"before", "behind"}) {
		t.Errorf("got %q", got)
	}
	call[amqp.QueueUnbindOk](k, 1, &amqp.QueueUnbind{Queue: "q", Exchange: "old"})
	v := nodes[1].vhost("/")
	n := v.histories.Bindings("old")
	if n != 0 {
		t.Errorf("the other node remembers %d bindings that are gone", n)
	}
	other.bye()
	k.bye()
}

// A long history is fetched in parts, also from a slow node, and only once for bindings that are created together.
func TestHistories_Long(t *testing.T) {
	t.Parallel()
	const small, large = 2*batchMessages + 10, 3
	nodes := new(testCluster).settle(t, 2)
	k, other := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
	declareOld(k, 5000)
	other.confirms(1)
	var want []string
	for i := range small + large {
		body := fmt.Sprint(i)
		if i >= small {
			body += strings.Repeat(".", batchBytes*2/3)
		}
		want = append(want, body)
		other.publish(1, "old", "", nil, body)
	}
	answers(t, other, small+large)
	var asked atomic.Int32
	peer.Answer(nodes[1].node, recenthistory.Service, testTimeout, func(w recenthistory.Request) recenthistory.Part {
		if asked.Add(1) == 2 {
			nodes[1].node.Sleep(2 * recenthistory.RetryTimeout)
		}
		return nodes[1].localHistory(w)
	})
	err := nodes[0].Import(Actor{}, strings.NewReader(`{"queues": [
		{"vhost": "/", "name": "q", "durable": true, "auto_delete": false, "arguments": {}},
		{"vhost": "/", "name": "r", "durable": true, "auto_delete": false, "arguments": {}}],
	"bindings": [
		{"vhost": "/", "source": "old", "destination": "q", "destination_type": "queue", "routing_key": "", "arguments": {}},
		{"vhost": "/", "source": "old", "destination": "r", "destination_type": "queue", "routing_key": "", "arguments": {}}]}`), ImportOptions{})
	if err != nil {
		t.Fatal(err)
	}
	n := asked.Load()
	k.durable(1, "s", nil)
	call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "s", Exchange: "old"})
	for _, queue := range []string{"q", "r", "s"} {
		for i, body := range want {
			if d, _ := k.get(1, queue, true); d.body != body {
				t.Fatalf("message %d of %s is %.20q, want %.20q", i, queue, d.body, body)
			}
		}
	}
	if n != 4 {
		t.Errorf("asked %d times, want 4: 2 parts of %d messages, 1 of %d bytes, the rest", n, batchMessages, batchBytes)
	}
	other.bye()
	k.bye()
}
