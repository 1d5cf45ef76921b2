package streamread

import (
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/broker/parttest"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/stream"
)

// fakeStreams is a node with one stream. It is the host, the replica and every batch.
type fakeStreams struct {
	*parttest.Member
	stream *Stream
	log    *parttest.Stream // empty unless the node is the leader
}

func (h *fakeStreams) Find(uint64) *Stream           { return h.stream }
func (h *fakeStreams) Batch() Batch                  { return h }
func (h *fakeStreams) Readable() *stream.Log         { return h.log.Log }
func (h *fakeStreams) Led() *stream.Log              { return h.log.Log }
func (*fakeStreams) Appended() uint64                { return 0 }
func (*fakeStreams) AddUsage(uint64, string, *Usage) {}
func (*fakeStreams) End()                            {}
func (*fakeStreams) Forget(string)                   {}
func (*fakeStreams) LogAttrs(more ...any) []any      { return more }

func (h *fakeStreams) StoreOffset(_ uint64, name string, offset uint64, valid func() bool) bool {
	if valid() {
		h.log.Write(func(w *stream.Writer) { w.StoreOffset(name, offset) })
	}
	return true
}

// join adds a member of the group "g", and waits for the leader's answer.
func (h *fakeStreams) join() *Member {
	var k Cursor
	k.Init(h.stream, nil, func() {})
	m := h.stream.NewMember(h.stream.set.NewMemberID(), "g", -1, func() {})
	h.stream.Attach(&k, m, nil)
	time.Sleep(CheckInterval)
	return m
}

// withStream runs a test on a fake clock, with the leader of a stream and a node without a replica.
func withStream(t *testing.T, test func(t *testing.T, leader, other *fakeStreams)) {
	synctest.Test(t, func(t *testing.T) {
		c := parttest.NewCluster(t, 2)
		c.Apply(t, meta.PutQueue{Queue: meta.Queue{Vhost: "/", Name: "s", Durable: true, Kind: "classic", Home: "0"}})
		nodes := []*fakeStreams{{Member: c.Members[0], log: parttest.NewStream(t)}, {Member: c.Members[1], log: new(parttest.Stream)}}
		for _, h := range nodes {
			q, _ := h.Node.View().Queue("/", "s")
			s := New(h.Node, h)
			h.stream = s.NewStream(q.ID, h)
			s.FollowNodes(false)
			h.Follow = func(r *meta.Result) { s.Follow(r, false) }
			s.Serve()
			go s.Watch()
			defer h.Stop()
		}
		test(t, nodes[0], nodes[1])
	})
}

func TestCursor_ReadsFromAnotherNode(t *testing.T) {
	withStream(t, func(t *testing.T, leader, other *fakeStreams) {
		leader.log.Add(10, chunkBatchBytes/3)
		var k Cursor
		k.Init(other.stream, nil, func() {})
		defer k.Close()
		k.Seek(2)
		for want := uint64(2); want < 10; want++ {
			var chunk stream.Record
			parttest.Eventually(t, "a chunk arrives", func() bool {
				chunk, _ = k.Next(false)
				return chunk != nil
			})
			if chunk.First() != want {
				t.Fatalf("got the offset %d, want %d", chunk.First(), want)
			}
		}
	})
}

// A member that is cut off stops at once. Its successor begins behind it, when no lease can be left.
func TestGroup_TurnPassesAfterTheLease(t *testing.T) {
	withStream(t, func(t *testing.T, leader, other *fakeStreams) {
		first, second := other.join(), leader.join()
		turn := first.Current().Number
		if !first.MayDeliver(turn) || second.Current().Number != 0 {
			t.Fatalf("the turns are %+v and %+v", first.Current(), second.Current())
		}
		first.Ack(turn, 7)
		time.Sleep(2 * reportDelay)
		other.CutOff()
		if err := leader.Apply(meta.FenceNode{ID: "1", Process: 1}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(leaseLength)
		if first.MayDeliver(turn) || second.Current().Number != 0 {
			t.Error("a member may deliver while the lease runs out")
		}
		time.Sleep(2 * CheckInterval)
		if got := second.Current(); got.Number == 0 || !got.Stored || got.Offset != 7 {
			t.Errorf("the successor's turn is %+v", got)
		}
		other.Reconnect()
		if first.MayDeliver(turn) {
			t.Error("the first member has its turn back")
		}
	})
}

// Offsets that a former leader passes on keep their order, but do not replace one that a client has stored since.
func TestStream_PassedOnOffsets(t *testing.T) {
	withStream(t, func(t *testing.T, leader, other *fakeStreams) {
		r := other.stream
		r.storeOffset("passed on", 1, false)
		r.storeOffset("passed on", 2, false)
		r.storeOffset("own", 3, false)
		r.storeOffset("own", 5, true)
		r.storeOffset("own", 4, false)
		time.Sleep(2 * reportDelay)
		if _, got := leader.log.Tracked(); !maps.Equal(got, map[string]uint64{"passed on": 2, "own": 5}) {
			t.Errorf("the stored offsets are %v", got)
		}
	})
}
