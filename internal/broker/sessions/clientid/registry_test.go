package clientid

import (
	"context"
	"fmt"
	"io"
	"net"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/exchange"
	"amqpd/internal/broker/parttest"
	"amqpd/internal/cluster"
	"amqpd/internal/message"
)

// fakeClients is a node with a registry. It is its host, and the sink of all its links.
type fakeClients struct {
	*Registry
	taps sync.Map    // *Conn by exchange.TapKey
	got  chan string // routes and bodies
}

func (h *fakeClients) Tap(to *Conn) func(exchange.TapKey, bool) {
	return func(k exchange.TapKey, on bool) {
		if on {
			h.taps.Store(k, to)
		} else {
			h.taps.Delete(k)
		}
	}
}

func (h *fakeClients) Sink() Sink            { return h }
func (h *fakeClients) SetRoute(r Route)      { h.got <- fmt.Sprintf("%s", r) }
func (h *fakeClients) Add(_, _, body []byte) { h.got <- string(body) }
func (*fakeClients) Flush(int)               {}
func (*fakeClients) Close()                  {}

// connect claims an ID and waits for that, for a connection that takes a second to end.
func (h *fakeClients) connect(id string) *Claim {
	closing := make(chan struct{})
	k, waits := h.Claim("/", id, func() { close(closing) })
	go func() {
		select {
		case <-closing:
			h.node.Sleep(time.Second)
			h.Release(k)
		case <-h.node.Context().Done():
		}
	}()
	Await(context.Background(), waits)
	k.Grant()
	return k
}

// withTwoRegistries runs a test on a fake clock.
func withTwoRegistries(t *testing.T, test func(t *testing.T, c *parttest.Cluster, a, b *fakeClients)) {
	synctest.Test(t, func(t *testing.T) {
		c := parttest.NewCluster(t, 2)
		var nodes []*fakeClients
		for _, m := range c.Members {
			h := &fakeClients{got: make(chan string, 10)}
			h.Registry = New(m.Node, h)
			h.Serve()
			defer h.Stop()
			defer m.Stop()
			nodes = append(nodes, h)
		}
		test(t, c, nodes[0], nodes[1])
	})
}

// A new connection wins although its node's clock is behind, and waits exactly until the old one has ended.
func TestClaim_ClockBehind(t *testing.T) {
	withTwoRegistries(t, func(t *testing.T, _ *parttest.Cluster, a, b *fakeClients) {
		a.ids.clock = uint64(time.Now().Add(time.Hour).UnixNano())
		old, began := a.connect("d"), time.Now()
		k := b.connect("d")
		if took := time.Since(began); old.Grant() || !k.Grant() || took != time.Second {
			t.Errorf("after %v the old claim holds: %t, and the new one: %t", took, old.Grant(), k.Grant())
		}
		if got, err := a.Connected("/", []string{"d", "e"}); err != nil || len(got) != 1 || !got["d"] {
			t.Errorf("connected are %v: %v", got, err)
		}
	})
}

func TestClaim_DuplicateEndsWithThePartition(t *testing.T) {
	withTwoRegistries(t, func(t *testing.T, c *parttest.Cluster, a, b *fakeClients) {
		c.Members[1].CutOff()
		old, k := a.connect("d"), b.connect("d")
		if !old.Grant() || !k.Grant() {
			t.Fatal("a client was refused during the partition")
		}
		c.Members[1].Reconnect()
		time.Sleep(Timeout)
		if !old.Superseded() || k.Superseded() {
			t.Errorf("superseded are the old claim: %t, and the new one: %t", old.Superseded(), k.Superseded())
		}
	})
}

func TestListen_LastsUntilTheLastTapEnds(t *testing.T) {
	withTwoRegistries(t, func(t *testing.T, _ *parttest.Cluster, a, b *fakeClients) {
		key := exchange.TapKey{Vhost: "/", Exchange: "x", Key: "k"}
		a.connect("d")
		a.Listen(key)
		a.Listen(key)
		Await(t.Context(), a.SyncKeys())
		a.Unlisten(key)
		synctest.Wait()
		to, tapped := b.taps.Load(key)
		if !tapped {
			t.Fatal("the other node lacks the key")
		}
		l := to.(*Conn)
		l.out.Mu.Lock()
		l.WriteMessage(&Route{"/", []string{"x"}, [][]byte{[]byte("k")}}, []byte{0, 0}, make([]byte, message.PropertiesAt), []byte("m"))
		l.out.Mu.Unlock()
		Await(t.Context(), b.SyncServed())
		if len(a.got) != 2 || <-a.got != "{/ [x] [k]}" || <-a.got != "m" {
			t.Error("the message has not arrived with its route")
		}
		a.Unlisten(key)
		synctest.Wait()
		if _, tapped := b.taps.Load(key); tapped {
			t.Error("the other node keeps the key")
		}
	})
}

func TestClientLink_InvalidFrames(t *testing.T) {
	l := newConn(nil)
	for _, frame := range []string{
		"\x63\x00\x00\x00\x01\x00", "\x00\xff\xff\xff\xff", "\x00\x00\x00\x00\x00", "\x02\x00\x00\x00\x03\x01\x05x",
		"\x05\x00\x00\x00\x01\x00", "\x07\x00\x00\x00\x02\x01\x00", "\x08\x00\x00\x00\x04\x00\x00\x00\x00",
	} {
		for _, h := range []linkHandler{&linkServer{}, &linkDialer{routed: true}} {
			if _, _, valid := l.frames([]byte(frame), h); valid {
				t.Errorf("%T accepts %q", h, frame)
			}
		}
	}
}

// A node that is busy with a long list of keys must not seem silent.
func TestClientLink_AnswersBeforeAPing(t *testing.T) {
	s := New(parttest.NewCluster(t, 1).Members[0].Node, new(fakeClients))
	mine, theirs := parttest.TCPPair(t)
	defer mine.Close()
	go s.serveLink(cluster.Peer{ID: "other"}, theirs)
	l := newConn(mine)
	l.sendKey(linkListen, exchange.TapKey{Vhost: "/", Exchange: "amq.topic", Key: "k"})
	l.out.Flush()
	var kind [1]byte
	if _, err := mine.Read(kind[:]); err != nil || linkFrame(kind[0]) != linkPong {
		t.Errorf("read %v, %v", kind, err)
	}
}

func TestClaim_WaitsOnceForAFrozenNode(t *testing.T) {
	withTwoRegistries(t, func(t *testing.T, _ *parttest.Cluster, a, b *fakeClients) {
		b.node.Handle(serviceClients, func(_ cluster.Peer, conn net.Conn) { _, _ = io.Copy(io.Discard, conn) })
		for i, want := range []time.Duration{Timeout, 0, 0, 0, 0, 0} {
			began := time.Now()
			a.connect(strconv.Itoa(i))
			if took := time.Since(began); took != want {
				t.Errorf("claim %d took %v, want %v", i, took, want)
			}
			time.Sleep(time.Second)
		}
	})
}
