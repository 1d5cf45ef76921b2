package broker

import (
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/broker/internal/parttest"
	"amqpd/cluster/meta"
	"amqpd/stream"
)

// fakeStreams is a node with one stream. It is the host, the replica and every batch.
type fakeStreams struct {
	*parttest.Member
	stream *readStream
	log    *parttest.Stream // empty unless the node is the leader
}

func (h *fakeStreams) Find(uint64) *readStream             { return h.stream }
func (h *fakeStreams) Batch() notesBatch                   { return h }
func (h *fakeStreams) Readable() *stream.Log               { return h.log.Log }
func (h *fakeStreams) Led() *stream.Log                    { return h.log.Log }
func (*fakeStreams) Appended() uint64                      { return 0 }
func (*fakeStreams) AddUsage(uint64, string, *streamUsage) {}
func (*fakeStreams) End()                                  {}
func (*fakeStreams) Forget(string)                         {}
func (*fakeStreams) LogAttrs(more ...any) []any            { return more }

func (h *fakeStreams) StoreOffset(_ uint64, name string, offset uint64, valid func() bool) bool {
	if valid() {
		h.log.Write(func(w *stream.Writer) { w.StoreOffset(name, offset) })
	}
	return true
}

// join adds a member of the group "g", and waits for the leader's answer.
func (h *fakeStreams) join() *groupMember {
	var k streamCursor
	k.init(h.stream, nil, func() {})
	m := h.stream.newMember(h.stream.set.newMemberID(), "g", -1, func() {})
	h.stream.attach(&k, m, nil)
	time.Sleep(streamCheck)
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
			s := newReadSet(h.Node, h)
			h.stream = s.newStream(q.ID, h)
			s.followNodes(false)
			h.Follow = func(r *meta.Result) { s.follow(r, false) }
			s.serve()
			go s.watch()
			defer h.Stop()
		}
		test(t, nodes[0], nodes[1])
	})
}

func TestCursor_ReadsFromAnotherNode(t *testing.T) {
	withStream(t, func(t *testing.T, leader, other *fakeStreams) {
		leader.log.Add(10, chunkBatchBytes/3)
		var k streamCursor
		k.init(other.stream, nil, func() {})
		defer k.close()
		k.seek(2)
		for want := uint64(2); want < 10; want++ {
			var chunk stream.Record
			parttest.Eventually(t, "a chunk arrives", func() bool {
				chunk, _ = k.next(false)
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
		turn := first.current().number
		if !first.mayDeliver(turn) || second.current().number != 0 {
			t.Fatalf("the turns are %+v and %+v", first.current(), second.current())
		}
		first.ack(turn, 7)
		time.Sleep(2 * reportDelay)
		other.CutOff()
		if err := leader.Apply(meta.FenceNode{ID: "1", Process: 1}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(leaseLength)
		if first.mayDeliver(turn) || second.current().number != 0 {
			t.Error("a member may deliver while the lease runs out")
		}
		time.Sleep(2 * streamCheck)
		if got := second.current(); got.number == 0 || !got.stored || got.offset != 7 {
			t.Errorf("the successor's turn is %+v", got)
		}
		other.Reconnect()
		if first.mayDeliver(turn) {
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
