package transport

import (
	"encoding/binary"
	"fmt"
	"net"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/mirror"
	"amqpd/queue"
	"amqpd/store"
)

// node is a leader or mirror with one queue and a real store.
type node struct {
	number uint8
	store  *store.Store
	in     mirror.Copies

	mu       sync.Mutex
	core     *queue.Queue
	leader   *mirror.Leader
	copy     *mirror.Copy
	fx       queue.Effects
	senders  [8]*Sender
	receiver atomic.Pointer[Receiver]
	done     chan struct{} // receives a value for each completed Waiter
	sent     atomic.Int64  // bytes sent to mirrors
}

// counted is the leader's end of a connection, which counts the bytes sent.
type counted struct {
	net.Conn
	n *atomic.Int64
}

func (c counted) Write(b []byte) (int, error) {
	c.n.Add(int64(len(b)))
	return c.Conn.Write(b)
}

const theQueue = 7

func newNode(t testing.TB, number uint8) *node { return newNodeWithTail(t, number, 0) }

// newNodeWithTail returns a node whose store has the given Options.TailMemory.
func newNodeWithTail(t testing.TB, number uint8, tail int) *node {
	n := &node{number: number, done: make(chan struct{}, 1<<20)}
	s, err := store.Open(store.Options{Dir: t.TempDir(), TailMemory: tail, Durable: func(store.LSN) {
		if r := n.receiver.Load(); r != nil {
			r.Durable()
		}
	}})
	if err != nil {
		t.Fatal(err)
	}
	s.RecoveryDone()
	n.store = s
	numbers := atomic.Uint64{}
	n.in = mirror.Copies{
		Log: s, Number: func() uint64 { return 1<<63 + numbers.Add(1) },
		New: func(_, number uint64) *queue.Queue {
			return queue.New(number, true, policy.NewSettings(policy.Classic))
		},
	}
	n.copy = &mirror.Copy{Queue: theQueue, Number: theQueue, Core: n.in.New(theQueue, theQueue)}
	t.Cleanup(func() { _ = s.Close() })
	return n
}

func (n *node) now() int64 { return time.Now().UnixMilli() }

// lead makes the node the leader under placement p.
func (n *node) lead(p *meta.Placement) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.copy.Lead(&n.in)
	n.core = n.copy.Core
	n.leader = mirror.Lead(n.core, n.number, p, n.copy.Horizon)
	n.react(&mirror.Effects{})
}

// Leader implements Leads.
func (n *node) Leader(_ uint64, f func(int64, *mirror.Leader, *mirror.Effects)) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.leader == nil {
		return false
	}
	var fx mirror.Effects
	f(n.now(), n.leader, &fx)
	n.react(&fx)
	return true
}

func (n *node) Unreadable(queue, seq uint64, _ store.Pos, err error) ([]byte, error) {
	panic(fmt.Sprintf("entry %d of queue %d: %v", seq, queue, err))
}

// react performs effects until there are none. The caller holds mu.
func (n *node) react(fx *mirror.Effects) {
	for {
		n.leader.Apply(n.now(), &n.fx)
		for range fx.Done {
			n.done <- struct{}{}
		}
		if fx.Horizon != 0 {
			n.store.Delivered(n.copy.Number, fx.Horizon)
		}
		for node := range (fx.Wake | fx.Urgent).All() {
			if s := n.senders[node]; s != nil {
				s.Wake(theQueue, fx)
			}
		}
		fx.Reset()
		if n.fx.Empty() {
			return
		}
		if len(n.fx.Persist) > 0 {
			n.store.Enqueue(n.copy.Number, n.fx.Persist)
		}
		if len(n.fx.Settled) > 0 {
			n.store.Settle(n.copy.Number, n.fx.Settled)
		}
		n.leader.Performed(n.now(), &n.fx, fx)
		n.store.ReleaseAll(n.fx.Release)
		n.fx.Reset()
	}
}

// publish enqueues messages. done receives one value when they are all replicated.
func (n *node) publish(bodies [][]byte) {
	n.store.Throttle()
	n.mu.Lock()
	for _, body := range bodies {
		n.core.Publish(0, queue.Message{Pos: n.store.PutDurable(nil, nil, body), TTL: -1, Size: uint32(len(body)), Persistent: true}, &n.fx)
	}
	n.store.Enqueue(n.copy.Number, n.fx.Persist)
	var fx mirror.Effects
	n.leader.Performed(n.now(), &n.fx, &fx)
	n.fx.Reset()
	if !n.leader.AwaitPublished(n.now(), n) {
		n.done <- struct{}{}
	}
	n.react(&fx)
	n.mu.Unlock()
	n.store.Kick()
}

// Copy implements Follows.
func (n *node) Copy(_ uint64, f func(*mirror.Copy)) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.leader != nil {
		return false
	}
	f(n.copy)
	return true
}

func (n *node) Deleted(uint64) {}

// connect makes a mirror follow a leader, and returns a function that cuts the connection.
func connect(t testing.TB, leader, follower *node, p *meta.Placement) (cut func()) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	there, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	here, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	return connectOver(here, there, leader, follower, p)
}

// connectOver is connect for the two ends of a given connection.
func connectOver(here, there net.Conn, leader, follower *node, p *meta.Placement) (cut func()) {
	s := NewSender(follower.number, 1, counted{here, &leader.sent}, leader.store, leader)
	r := NewReceiver(there, follower.store, &follower.in, follower)
	leader.mu.Lock()
	leader.senders[follower.number] = s
	leader.mu.Unlock()
	follower.receiver.Store(r)
	var running sync.WaitGroup
	running.Go(func() { _ = s.Run() })
	running.Go(func() { _ = r.Run() })
	follower.Copy(theQueue, func(c *mirror.Copy) { r.Follow(c, p) })
	return func() {
		_ = here.Close()
		running.Wait()
	}
}

// numbers lists a node's entries with their bodies.
func (n *node) numbers(t *testing.T) (list []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	core, reader := n.core, n.store.NewReader()
	defer reader.Done()
	if n.leader == nil {
		core = n.copy.Core
	}
	for e := range core.Entries() {
		body, err := reader.Read(e.Pos)
		if err != nil {
			t.Fatal(err)
		}
		list = append(list, fmt.Sprintf("%x %s", e.Seq, body))
	}
	return list
}

// TestStoresBesideEachOther runs one leader and two mirrors on real stores, over connections that
// break.
func TestStoresBesideEachOther(t *testing.T) {
	p := &meta.Placement{Queue: theQueue, Version: 1, Epoch: 1, Leader: 1, InSync: meta.Nodes(1, 2, 3), Target: meta.Nodes(1, 2, 3), Min: 2, MinWanted: 2}
	nodes := []*node{newNode(t, 1), newNode(t, 2), newNode(t, 3)}
	nodes[0].lead(p)
	const rounds, each = 6, 40
	sent := 0
	for round := range rounds {
		cuts := []func(){connect(t, nodes[0], nodes[1], p), connect(t, nodes[0], nodes[2], p)}
		for range 20 {
			var bodies [][]byte
			for range each {
				bodies = append(bodies, fmt.Appendf(nil, "message %d", sent))
				sent++
			}
			nodes[0].publish(bodies)
		}
		if round%2 == 0 {
			cuts[round/2%2]() // with data in flight
			cuts[round/2%2] = connect(t, nodes[0], nodes[1+round/2%2], p)
		}
		for range 20 {
			<-nodes[0].done
		}
		for got := 0; got < 300; {
			nodes[0].Leader(theQueue, func(now int64, l *mirror.Leader, fx *mirror.Effects) {
				d, ok := nodes[0].core.Get(now, false, &nodes[0].fx)
				switch {
				case !ok:
					l.Get(now, fx) // the mirrors must learn the horizon first
				case d.Seq%7 != 0:
					nodes[0].core.Settle(now, nil, []store.Range{{From: d.Seq, To: d.Seq}}, queue.Ack, &nodes[0].fx)
					fallthrough
				default:
					got++
				}
			})
		}
		for _, cut := range cuts {
			cut()
		}
	}
	cuts := []func(){connect(t, nodes[0], nodes[1], p), connect(t, nodes[0], nodes[2], p)}
	want := nodes[0].numbers(t)
	for _, n := range nodes[1:] {
		for deadline := time.Now().Add(time.Minute); !slices.Equal(n.numbers(t), want); time.Sleep(time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("node %d has %d messages, the leader %d", n.number, len(n.numbers(t)), len(want))
			}
		}
	}
	for _, cut := range cuts {
		cut()
	}
	if len(want) == 0 || len(want) == sent {
		t.Errorf("%d of %d messages are left", len(want), sent)
	}
}

// TestSettlementsWaitForMore checks that settlements alone are not urgent, and are sent with the next
// data that is.
func TestSettlementsWaitForMore(t *testing.T) {
	core := queue.New(1, true, policy.NewSettings(policy.Classic))
	p := &meta.Placement{Queue: 1, Version: 1, Epoch: 1, Leader: 1, InSync: meta.Nodes(1, 2), Target: meta.Nodes(1, 2), Min: 1, MinWanted: 1}
	l := mirror.Lead(core, 1, p, 0)
	var done queue.Effects
	var fx mirror.Effects
	l.Join(0, 2, 1, &mirror.Want{Queue: 1, Epoch: 1, Version: 1, Join: 1}, &fx)
	settle := func() {
		d, _ := core.Get(0, false, &done)
		core.Settle(0, nil, []store.Range{{From: d.Seq, To: d.Seq}}, queue.Ack, &done)
	}
	publish := func() { core.Publish(0, queue.Message{Pos: 1, TTL: -1, Size: 1}, &done) }
	var part mirror.Part
	for _, step := range []struct {
		name         string
		do           func()
		wake, urgent bool
	}{
		{"a message", publish, false, false}, // the mirror is already awake for its first part
		{"deliveries are announced", func() { l.Get(0, &fx) }, true, true},
		{"a settlement", settle, true, false},
		{"a message behind it", publish, false, true},
		{"another one", publish, false, false},
	} {
		if step.wake { // everything has been sent
			for l.Behind(2) {
				at, _ := l.Part(nil, 2, 512, batchBytes, &part)
				l.Synced(0, 2, 1, at, &fx)
			}
			l.Apply(0, &done)
		}
		fx.Reset()
		step.do()
		l.Performed(0, &done, &fx)
		done.Reset()
		if wake, urgent := fx.Wake.Has(2), fx.Urgent.Has(2); wake != step.wake || urgent != step.urgent {
			t.Errorf("%s: wake %t, urgent %t; want %t, %t", step.name, wake, urgent, step.wake, step.urgent)
		}
	}
}

// TestReturn checks that a returning mirror receives the messages that it missed, and none that it
// already has.
func TestReturn(t *testing.T) {
	p := &meta.Placement{Queue: theQueue, Version: 1, Epoch: 1, Leader: 1, InSync: meta.Nodes(1), Target: meta.Nodes(1, 2), Min: 1, MinWanted: 1}
	leader, follower := newNode(t, 1), newNode(t, 2)
	leader.lead(p)
	const size, many, few = 100, 20_000, 500
	publish := func(n int) {
		bodies := make([][]byte, n)
		for i := range bodies {
			bodies[i] = make([]byte, size)
		}
		leader.publish(bodies)
	}
	follow := func() (bytes int64) {
		before := leader.sent.Load()
		defer connect(t, leader, follower, p)()
		for deadline := time.Now().Add(time.Minute); len(follower.numbers(t)) < len(leader.numbers(t)); time.Sleep(time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatal("the mirror did not catch up")
			}
		}
		return leader.sent.Load() - before
	}
	publish(many)
	if bytes := follow(); bytes < many*size {
		t.Errorf("%d bytes were sent for %d messages", bytes, many)
	}
	publish(few)
	bytes := follow()
	t.Logf("%d bytes were sent for %d messages of %d bytes", bytes, few, size)
	if bytes < few*size || bytes > few*size*5/4 {
		t.Errorf("%d bytes were sent for %d messages", bytes, few)
	}
}

func TestWant_IsDeferredOnlyForAQueueThatMayCome(t *testing.T) {
	const deleted, unknown = theQueue + 1, theQueue + 2
	leader := newNode(t, 1)
	s := NewSender(2, 1, nil, leader.store, leader)
	s.options.Deleted = func(queue uint64) bool { return queue == deleted }
	s.want(&mirror.Want{Queue: deleted})
	s.want(&mirror.Want{Queue: unknown})
	if len(s.wants) != 1 || s.wants[unknown] == nil {
		t.Errorf("deferred: %v", s.wants)
	}
}

// TestBatchSize checks that a mirror that is far behind gets no more entries at a time than the policy
// allows.
func TestBatchSize(t *testing.T) {
	leader := newNode(t, 1)
	leader.lead(&meta.Placement{Queue: theQueue, Version: 1, Epoch: 1, Leader: 1, InSync: meta.Nodes(1), Target: meta.Nodes(1, 2), Min: 1, MinWanted: 1})
	leader.publish(make([][]byte, 10_000))
	s := NewSender(2, 1, nil, leader.store, leader)
	leader.senders[2] = s
	s.want(&mirror.Want{Queue: theQueue, Epoch: 1, Version: 1, Join: 1, End: 1})
	reader := leader.store.NewReader()
	defer reader.Done()
	for _, want := range []int{partEntries, 10, 700, 1} { // the first part is sent before the mirror is known to be far behind
		leader.Leader(theQueue, func(_ int64, l *mirror.Leader, fx *mirror.Effects) { l.SetSync(false, want, fx) })
		var k mirror.Packer
		for some := false; !some; { // the sender may be pausing after the previous batch
			var err error
			if some, err = s.pack(&k, reader); err != nil {
				t.Fatal(err)
			}
		}
		m, _, err := mirror.Parse(k.End())
		if err != nil {
			t.Fatal(err)
		}
		sent := 0
		for _, p := range m.(*mirror.Batch).Parts {
			sent += len(p.Entries)
		}
		if sent != want {
			t.Errorf("%d entries were sent at a time, want %d", sent, want)
		}
	}
}

// A part that does not count, sent after a message, must not prevent that message from being
// confirmed.
func TestPartThatDoesNotCount(t *testing.T) {
	leader := newNode(t, 1)
	leader.lead(&meta.Placement{Queue: theQueue, Version: 1, Epoch: 1, Leader: 1, InSync: meta.Nodes(1, 2), Target: meta.Nodes(1, 2), Min: 2, MinWanted: 2})
	leader.publish(make([][]byte, 1))
	s := NewSender(2, 1, nil, leader.store, leader)
	leader.senders[2] = s
	s.want(&mirror.Want{Queue: theQueue, Epoch: 1, Version: 1, Join: 1, End: 1})
	reader := leader.store.NewReader()
	defer reader.Done()
	if _, err := s.pack(&mirror.Packer{}, reader); err != nil {
		t.Fatal(err)
	}
	n := s.flight.Next()
	s.flight.Note(&mirror.Part{Queue: theQueue, Join: 1}, mirror.Place{})
	s.synced(&mirror.Synced{N: n})
	if len(leader.done) != 1 {
		t.Error("the message was not confirmed")
	}
}

// A mirror learns of an epoch before the leader does, and then its connection ends. The deferred Want
// must not take effect later.
func TestWantEndsWithItsConnection(t *testing.T) {
	leader := newNode(t, 1)
	p := meta.Placement{Queue: theQueue, Version: 1, Epoch: 1, Leader: 1, InSync: meta.Nodes(1), Target: meta.Nodes(1, 2), Min: 1, MinWanted: 1}
	leader.lead(&p)
	here, there := net.Pipe()
	s := NewSender(2, 1, here, leader.store, leader)
	s.want(&mirror.Want{Queue: theQueue, Epoch: 2, Version: 2, Join: 1, End: 1})
	_ = there.Close()
	_ = s.Run()
	p.Epoch, p.Version = 2, 2
	leader.Leader(theQueue, func(now int64, l *mirror.Leader, fx *mirror.Effects) { l.Placed(now, &p, fx) })
	s.Placed(theQueue)
	leader.Leader(theQueue, func(_ int64, l *mirror.Leader, _ *mirror.Effects) {
		if n := len(l.Progress()); n > 0 {
			t.Errorf("%d mirrors follow", n)
		}
	})
}

// TestLargeMessagesGoOneByOne checks that a part is limited in bytes, which bounds the memory at both
// ends.
func TestLargeMessagesGoOneByOne(t *testing.T) {
	core := queue.New(1, true, policy.NewSettings(policy.Classic))
	var fx queue.Effects
	p := &meta.Placement{Queue: 1, Version: 1, Epoch: 1, Leader: 1, InSync: meta.Nodes(1, 2), Target: meta.Nodes(1, 2), Min: 1, MinWanted: 1}
	l := mirror.Lead(core, 1, p, 0)
	for range 100 {
		core.Publish(0, queue.Message{Pos: 1, TTL: -1, Size: 600 << 10}, &fx)
	}
	if !l.Join(0, 2, 1, &mirror.Want{Queue: 1, Epoch: 1, Version: 1, Join: 1}, &mirror.Effects{}) {
		t.Fatal("the mirror cannot join")
	}
	var part mirror.Part
	sent := 0
	for l.Behind(2) {
		if _, some := l.Part(nil, 2, 512, batchBytes, &part); !some || len(part.Entries) > 2 {
			t.Fatalf("%d messages in one part", len(part.Entries))
		}
		sent += len(part.Entries)
	}
	if sent != 100 || !part.Level {
		t.Errorf("%d of 100 messages were sent, level: %t", sent, part.Level)
	}

	const head = 5 // size of a message header
	buf, from, to := make([]byte, minReadBuffer), 0, head
	binary.LittleEndian.PutUint32(buf, 64<<20) // the message's length
	if buf, from, to = room(buf, from, to); len(buf) < 64<<20 || from != 0 || to != head {
		t.Errorf("%d bytes to read a large message into", len(buf))
	}
	if buf, _, _ = room(buf, len(buf), len(buf)); len(buf) != minReadBuffer {
		t.Errorf("%d bytes are kept after a large message", len(buf))
	}
}

// TestIdleLinkKeepsNoLargeBuffer sends one large message, which exceeds the tail that the leader's
// store keeps in memory. Neither end may keep a copy of it, although nothing follows.
func TestIdleLinkKeepsNoLargeBuffer(t *testing.T) {
	const size = 12 << 20
	p := &meta.Placement{Queue: theQueue, Version: 1, Epoch: 1, Leader: 1, InSync: meta.Nodes(1, 2), Target: meta.Nodes(1, 2), Min: 2, MinWanted: 2}
	leader, follower := newNodeWithTail(t, 1, 1<<20), newNode(t, 2)
	leader.lead(p)
	defer connect(t, leader, follower, p)()
	heap := func() int64 {
		runtime.GC()
		runtime.GC() // the second collection empties the pools
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	before := heap()
	leader.publish([][]byte{make([]byte, size)})
	<-leader.done
	for deadline := time.Now().Add(time.Minute); heap()-before > size/2; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("%d bytes are kept after a message of %d bytes", heap()-before, size)
		}
	}
}

// BenchmarkLink publishes to a queue with mirrors in the same process. It sends either batches of a
// hundred 16-byte messages with up to fifty batches unconfirmed, or one message at a time.
func BenchmarkLink(b *testing.B) {
	for _, c := range []struct {
		name       string
		each, open int
	}{{"many", 100, 50}, {"one", 1, 0}} {
		for mirrors := range 3 {
			b.Run(fmt.Sprintf("%s/mirrors=%d", c.name, mirrors), func(b *testing.B) { benchmarkLink(b, mirrors, c.each, c.open) })
		}
	}
}

func benchmarkLink(b *testing.B, mirrors, each, most int) {
	nodes := []*node{newNode(b, 1)}
	inSync := meta.Nodes(1)
	for i := range mirrors {
		nodes = append(nodes, newNode(b, uint8(i+2)))
		inSync |= meta.Nodes(uint8(i + 2))
	}
	p := &meta.Placement{Queue: theQueue, Version: 1, Epoch: 1, Leader: 1, InSync: inSync, Target: inSync, Min: 1, MinWanted: 1}
	nodes[0].lead(p)
	for _, n := range nodes[1:] {
		defer connect(b, nodes[0], n, p)()
	}
	bodies := make([][]byte, each)
	for i := range bodies {
		bodies[i] = make([]byte, 16)
	}
	before, open := cpuTime(b), 0
	for b.Loop() {
		nodes[0].publish(bodies)
		if open++; open > most {
			<-nodes[0].done
			open--
		}
		if most == 0 {
			nodes[0].store.Wait(nodes[0].store.End())
		}
	}
	for ; open > 0; open-- {
		<-nodes[0].done
	}
	messages := float64(each * b.N)
	b.ReportMetric(messages/b.Elapsed().Seconds(), "messages/s")
	b.ReportMetric(float64((cpuTime(b)-before).Nanoseconds())/messages, "cpu-ns/message")
}

// cpuTime returns the CPU time that this process has used.
func cpuTime(t testing.TB) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		t.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
