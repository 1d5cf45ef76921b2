package transport

import (
	"bytes"
	"encoding/binary"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/disk"
	"amqpd/internal/policy"
	"amqpd/internal/stream"
	"amqpd/mirror"
	"amqpd/queue"
	"amqpd/store"
)

// streamNode is a node with real stream logs, which are numbered from 1.
type streamNode struct {
	Leads // Unreadable is for queues

	store    *store.Store
	logs     []*stream.Log
	receiver atomic.Pointer[Receiver]
	onRead   atomic.Pointer[func()] // called before a stream's file is read

	mu      sync.Mutex
	leaders []*mirror.Leader
	copies  []*mirror.Copy
	sender  *Sender
}

func newStreamNode(t *testing.T, streams int) *streamNode {
	n, dir := new(streamNode), t.TempDir()
	var set atomic.Pointer[stream.Set]
	var err error
	n.store, err = store.Open(store.Options{Dir: dir, Durable: func(lsn store.LSN) {
		if s := set.Load(); s != nil {
			s.Durable(lsn)
		}
		if r := n.receiver.Load(); r != nil {
			r.Durable()
		}
	}})
	if err != nil {
		t.Fatal(err)
	}
	s, err := stream.Open(stream.Options{Dir: dir, Store: n.store, FS: &disk.FaultyFS{FS: disk.SystemFS{}, Before: func(op disk.Op) error {
		if f := n.onRead.Load(); f != nil && op.Kind == disk.OpRead {
			(*f)()
		}
		return nil
	}}})
	if err != nil {
		t.Fatal(err)
	}
	set.Store(s)
	s.RecoveryDone()
	n.store.RecoveryDone()
	t.Cleanup(func() { _, _ = s.Close(), n.store.Close() })
	for id := uint64(1); id <= uint64(streams); id++ {
		n.logs = append(n.logs, s.Log(id))
		core := queue.New(id, true, policy.NewSettings(policy.Classic))
		n.copies = append(n.copies, &mirror.Copy{Queue: id, Number: id, Core: core, Stream: s.Log(id)})
	}
	return n
}

func (n *streamNode) Leader(id uint64, f func(int64, *mirror.Leader, *mirror.Effects)) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	var fx mirror.Effects
	f(1, n.leaders[id-1], &fx)
	n.sender.Wake(id, &fx)
	return true
}

func (n *streamNode) Copy(id uint64, f func(*mirror.Copy)) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	f(n.copies[id-1])
	return true
}

func (n *streamNode) Deleted(uint64) {}

// append adds a chunk with one message of the given size to a stream.
func (n *streamNode) append(id uint64, size int) {
	n.Leader(id, func(now int64, l *mirror.Leader, fx *mirror.Effects) {
		var w stream.Writer
		w.Begin(n.logs[id-1], n.store, now)
		w.Add(&stream.Entry{Data: binary.BigEndian.AppendUint32(nil, uint32(size)), Body: bytes.Repeat([]byte{byte(id)}, size), Messages: 1})
		w.End()
		l.Performed(now, new(queue.Effects), fx)
	})
	n.logs[id-1].Logged()
	n.store.Kick()
}

// tapped is a leader's end of a connection, which records the messages that it sends.
type tapped struct {
	net.Conn
	mu      sync.Mutex
	sent    []mirror.Message
	partial []byte
}

func (c *tapped) Write(b []byte) (int, error) {
	c.mu.Lock()
	c.partial = append(c.partial, b...)
	if m, _, _ := mirror.Parse(c.partial); m != nil {
		c.sent, c.partial = append(c.sent, m), nil
	}
	c.mu.Unlock()
	return c.Conn.Write(b)
}

// replicate calls fill on a new leader, connects a mirror, and waits until that has committed the same
// records. It returns what the leader has sent.
func replicate(t *testing.T, streams int, fill func(leader *streamNode)) []mirror.Message {
	leader, follower := newStreamNode(t, streams), newStreamNode(t, streams)
	here, there := net.Pipe()
	conn := &tapped{Conn: here}
	leader.sender = NewSender(2, 1, conn, leader.store, leader)
	leader.sender.SetOptions(Options{Busy: func(int) {}})
	r := NewReceiver(there, follower.store, &mirror.Copies{Log: follower.store}, follower)
	follower.receiver.Store(r)
	for i, c := range leader.copies {
		p := &meta.Placement{Queue: c.Queue, Version: 1, Epoch: 1, Leader: 1, InSync: meta.Nodes(1, 2), Target: meta.Nodes(1, 2), Min: 2}
		leader.leaders = append(leader.leaders, mirror.LeadStream(c.Core, c.Stream, 1, p))
		r.Follow(follower.copies[i], p)
	}
	fill(leader)
	var running sync.WaitGroup
	running.Go(func() { _ = leader.sender.Run() })
	running.Go(func() { _ = r.Run() })
	defer running.Wait()
	defer here.Close()
	for i, l := range leader.logs {
		for late := time.Now().Add(20 * time.Second); follower.logs[i].Commit() < l.End(); time.Sleep(time.Millisecond) {
			if time.Now().After(late) {
				t.Fatalf("the mirror of stream %d has committed %d of %d", i+1, follower.logs[i].Commit(), l.End())
			}
		}
		if !slices.EqualFunc(records(t, l), records(t, follower.logs[i]), bytes.Equal) {
			t.Errorf("the replicas of stream %d differ", i+1)
		}
	}
	conn.mu.Lock()
	defer conn.mu.Unlock()
	return slices.Clone(conn.sent)
}

func records(t *testing.T, l *stream.Log) (list [][]byte) {
	r := l.Records(1)
	defer r.Done()
	for {
		record, err := r.Next()
		if err != nil {
			t.Fatal(err)
		}
		if record == nil {
			return list
		}
		list = append(list, bytes.Clone(record))
	}
}

// Idle streams learn their commit, with one empty part for all the records that are acknowledged together.
func TestStreams_CommitsAreGathered(t *testing.T) {
	const streams = 200
	sent := replicate(t, streams, func(leader *streamNode) {
		for i := range uint64(10 * streams) {
			leader.append(1+i%streams, 100)
		}
	})
	empty := 0
	for _, m := range sent {
		for _, p := range m.(*mirror.Batch).Parts {
			if p.Records.Count == 0 {
				empty++
			}
		}
	}
	if empty < streams || empty > 2*streams {
		t.Errorf("%d empty parts for %d streams", empty, streams)
	}
}

// While one stream's mirror waits for the leader's disk, another stream commits.
func TestStreams_AHangingReadHoldsUpNoOtherStream(t *testing.T) {
	replicate(t, 2, func(leader *streamNode) {
		cold, other := leader.logs[0], leader.logs[1]
		cold.Configure(stream.Retention{MaxBytes: -1, MaxAge: -1, SegmentBytes: 1 << 20})
		for range 30 {
			leader.append(1, 100_000)
		}
		cold.Allow(cold.End())
		await := func(what string, holds func() bool) {
			for late := time.Now().Add(15 * time.Second); !holds(); time.Sleep(time.Millisecond) {
				if time.Now().After(late) {
					t.Error("still waiting for", what)
					return
				}
			}
		}
		await("a segment", func() bool { return !cold.Records(1).InMemory() })
		hang := sync.OnceFunc(func() {
			leader.append(2, 10)
			await("the other stream", func() bool { return other.Commit() == other.End() })
		})
		leader.onRead.Store(&hang)
	})
}

// Large records go in pieces, one at a time, and small ones of another stream do not wait for them.
func TestStreams_LargeRecords(t *testing.T) {
	sent := replicate(t, 3, func(leader *streamNode) {
		for _, size := range []int{LargeMessage, 10, LargeMessage + 1} {
			leader.append(1, size)
			leader.append(2, size)
		}
		leader.append(3, 10)
	})
	pieces, smallAfter := 0, 0
	for _, m := range sent {
		b, is := m.(*mirror.Batch)
		switch {
		case !is:
			pieces += len(m.(*mirror.Piece).Bytes)
		case slices.ContainsFunc(b.Bodies, func(body []byte) bool { return len(body) >= LargeMessage }):
			t.Error("a large record is in a batch")
		case slices.ContainsFunc(b.Parts, func(p mirror.Part) bool { return p.Queue == 3 && p.Records.Count > 0 }):
			smallAfter = pieces
		}
	}
	if pieces/LargeMessage != 4 || smallAfter > 2*LargeMessage {
		t.Errorf("%d bytes went in pieces, %d of them before the small record", pieces, smallAfter)
	}
}
