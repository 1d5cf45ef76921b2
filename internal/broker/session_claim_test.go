package broker

import (
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/clients/wire"
	"amqpd/internal/broker/sessions/clientid"
	"amqpd/internal/cluster"
	"amqpd/internal/protocol"
)

func TestClientID_WillPrecedesTheNewConnection(t *testing.T) {
	t.Parallel()
	onOneAndThree(t, func(t *testing.T, a, b, c *Broker) {
		watcher, k := connectIDClient(t, c, "watcher").listen("state"), dial(t, c).guest()
		k.durable(1, "states", nil)
		call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "states", Exchange: "amq.topic", RoutingKey: "state"})
		k.consume(1, "states", true)
		own := &amqp.QueueDeclare{Queue: "own", Exclusive: true}
		old := connectIDClient(t, a, "d", withWill("state", "offline")).call(own)
		for i := range 20 {
			d := connectIDClient(t, []*Broker{b, a, a, c}[i%4], "d", withWill("state", "offline"))
			d.write("state online\n")
			d.call(own)
			old.takenOver()
			watcher.expect("state offline", "state online")
			if first, second := k.deliver(1).body, k.deliver(1).body; first != "offline" || second != "online" {
				t.Fatalf("the queue got %s, %s", first, second)
			}
			old = d
		}
		k.bye()
	})
}

func TestClientID_DeliveriesAreBack(t *testing.T) {
	t.Parallel()
	onOneAndThree(t, func(t *testing.T, a, b, c *Broker) {
		k := dial(t, c).guest()
		k.durable(1, "q", nil)
		k.publish(1, "", "q", persistent, "m")
		k.bye()
		for i := range 10 {
			d := connectIDClient(t, []*Broker{a, b}[i%2], "d").call(&amqp.BasicConsume{Queue: "q", ConsumerTag: "c", Exclusive: true})
			d.expect("q m")
			if i%3 == 0 {
				_ = d.nc.Close() // the claim also waits for a connection that ends by itself
			}
		}
	})
}

func TestClientID_HolderThatIsStuck(t *testing.T) {
	t.Parallel()
	onOneAndThree(t, func(t *testing.T, a, b, _ *Broker) {
		watcher := connectIDClient(t, b, "watcher").listen("state")
		old := connectIDClient(t, a, "d", withWill("state", "offline")).listen("flood")
		for old.c.(*conn).out.Size() < wire.OutputHigh { // it does not read
			watcher.write("flood " + strings.Repeat("x", 100_000) + "\n")
		}
		watcher.write("state flooded\n")
		watcher.expect("state flooded")
		a.SetAlarm(AlarmMemory, true)
		old.write("state blocked\n")
		eventually(t, "the holder is blocked", old.c.(*conn).flow.blocked.Load)
		connectIDClient(t, b, "d")
		select {
		case <-old.ended:
		default:
			t.Error("the claim has returned before the holder's end")
		}
		old.takenOver()
		watcher.expect("state offline")
	})
}

func TestClientID_OneOfManySurvives(t *testing.T) {
	t.Parallel()
	onOneAndThree(t, func(t *testing.T, a, b, c *Broker) {
		const ids, each = 30, 6
		var all []*idClient
		for i := range ids * each {
			all = append(all, dialIDClient(t, []*Broker{a, b, c}[i%3], fmt.Sprint(i/each)))
		}
		for _, d := range all {
			if err := receive(t, d.opened); err != nil && !errors.Is(err, protocol.ErrTakenOver) {
				t.Fatal(err)
			}
		}
		alive := map[string]int{}
		for _, d := range all {
			if len(d.closed) == 0 {
				alive[d.id]++
			}
		}
		for i := range ids {
			if n := alive[fmt.Sprint(i)]; n != 1 {
				t.Errorf("%d connections have the ID %d", n, i)
			}
		}
		for _, d := range all {
			_ = d.nc.Close()
		}
		eventually(t, "no claim is left", func() bool {
			var ids []string
			for _, d := range all {
				ids = append(ids, d.id)
			}
			connected, err := a.clients.Connected("/", ids)
			return err == nil && len(connected) == 0
		})
	})
}

func TestClientID_DuplicatesEndAfterAPartition(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	nodes := w.settle(t, 2)
	old := connectIDClient(t, nodes[0], "d", withWill("state", "offline"))
	watcher := connectIDClient(t, nodes[0], "watcher").listen("state")
	for _, b := range nodes {
		b.cluster.(*testNode).unreachable.Store(true)
		b.cluster.(*testNode).noMajority.Store(true)
	}
	d := connectIDClient(t, nodes[1], "d").listen("to.d")
	if len(old.closed) > 0 {
		t.Fatal("the claim has crossed the partition")
	}
	for _, b := range nodes {
		b.cluster.(*testNode).unreachable.Store(false)
		b.cluster.(*testNode).noMajority.Store(false)
	}
	old.takenOver()
	receive(t, old.ended)
	watcher.write("state last\nto.d hello\n")
	watcher.expect("state last") // and no will
	d.expect("to.d hello")
}

func TestClientID_NodesThatLeaveAndJoin(t *testing.T) {
	t.Parallel()
	w, dir := new(testCluster), t.TempDir()
	a, b := w.open(t, "amqpd@1", t.TempDir()), w.open(t, "amqpd@2", dir)
	d := connectIDClient(t, a, "d").listen("x")
	stop(t, b)
	began := time.Now()
	connectIDClient(t, a, "other").listen("y")
	if took := time.Since(began); took >= clientid.Timeout {
		t.Errorf("a node that is down has cost %v", took)
	}
	for _, b := range []*Broker{w.open(t, "amqpd@2", dir), w.open(t, "amqpd@3", t.TempDir())} {
		eventually(t, "the node has the key", func() bool { return b.taps.Has("/", "amq.topic") })
		d.listen("z" + b.node.ID()) // and all before it
		k := dial(t, b).guest()
		k.publish(1, "amq.topic", "x", persistent, b.node.ID())
		d.expect("x " + b.node.ID())
		k.bye()
	}
}

// deafConn is a connection whose input is swallowed while frozen is set.
type deafConn struct {
	net.Conn
	frozen *atomic.Bool
}

func (c deafConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.frozen.Load() {
		_ = c.SetReadDeadline(time.Time{})
		_, _ = io.Copy(io.Discard, c.Conn)
		return 0, io.EOF
	}
	return n, err
}

func TestClientID_FrozenNodeIsAwaitedOnce(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 3)
	var frozen atomic.Bool
	intercept(nodes[2], "clients", func(_ cluster.Peer, nc net.Conn) net.Conn { return deafConn{nc, &frozen} })
	stale := connectIDClient(t, nodes[2], "stale")
	connectIDClient(t, nodes[0], "first")
	frozen.Store(true)
	connectIDClient(t, nodes[0], "stale")
	eventually(t, "the link has timed out", func() bool { return !nodes[0].clients.Answers(nodes[2].node.ID()) })
	waits := 0
	for range 10 {
		began := time.Now()
		old := connectIDClient(t, nodes[0], "d").listen("x")
		connectIDClient(t, nodes[0], "d")
		old.takenOver()
		waits += oneIf(time.Since(began) >= clientid.Timeout)
	}
	if waits > 5 { // on a slow machine other links time out too; package clientid checks the exact time
		t.Errorf("%d later rounds have waited", waits)
	}
	frozen.Store(false)
	nodes[2].cluster.(*testNode).cut()
	stale.takenOver()
}

func TestConn_EndAndPost(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	watcher := connectIDClient(t, b, "watcher").listen("state")
	lost := connectIDClient(t, b, "lost", withWill("state", "lost"))
	_ = lost.nc.Close()
	watcher.expect("state lost")

	var drained atomic.Bool
	o := &watcher.c.(*conn).out
	source, line, sent := connectIDClient(t, b, "source"), "state "+strings.Repeat("x", 500_000), 0
	for ; o.Size() < 2*wire.OutputHigh; sent++ {
		source.write(line + "\n")
		eventually(t, "the message is delivered", func() bool { n, _ := b.QueuelessCounts(); return n > uint64(sent+1) })
	}
	watcher.do(func(protocol.Sessions) error {
		watcher.c.PostWhenDrained(func() { drained.Store(true) })
		return nil
	}).do(func(protocol.Sessions) error { return nil })
	if drained.Load() {
		t.Error("the function has run before the client has read")
	}
	for range sent {
		watcher.expect(line)
	}
	eventually(t, "the function has run", drained.Load)
}

func TestConn_KeepAlive(t *testing.T) {
	t.Parallel()
	const timeout = 100 * time.Millisecond
	b := open(t, Options{})
	keepAlive := func(d *idClient, send time.Duration) *idClient {
		return d.do(func(protocol.Sessions) error { d.c.KeepAlive(send, timeout); return nil })
	}
	b.SetAlarm(AlarmDisk, true)
	blocked := connectIDClient(t, b, "blocked")
	blocked.write("x y\n")
	eventually(t, "the publisher is blocked", blocked.c.(*conn).flow.blocked.Load)
	keepAlive(blocked, 0)
	for _, send := range []time.Duration{0, timeout / 4} {
		began := time.Now()
		d := keepAlive(connectIDClient(t, b, fmt.Sprint(send)), send)
		if send > 0 {
			d.expect("beat", "beat")
		}
		if e := receive(t, d.closed); e != protocol.ErrSilent || time.Since(began) < timeout {
			t.Errorf("closed with %v after %v", e, time.Since(began))
		}
		receive(t, d.ended)
	}
	if len(blocked.closed) > 0 {
		t.Error("the time in an alarm has counted")
	}
	b.SetAlarm(AlarmDisk, false)
	receive(t, blocked.closed)
}
