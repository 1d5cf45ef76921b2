package broker

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
)

// replicatedStream is a cluster with the stream "s", which the first node leads at first.
type replicatedStream struct {
	*testCluster
	t     *testing.T
	nodes []*Broker
	size  int // of a message's body
	sent  int // number of messages
}

func newReplicatedStream(t *testing.T, nodes int, arguments ...amqp.Field) *replicatedStream {
	s := &replicatedStream{testCluster: new(testCluster), t: t, size: 1000}
	s.nodes = s.settle(t, nodes)
	s.declare(arguments...)
	return s
}

func (s *replicatedStream) declare(arguments ...amqp.Field) {
	k := dial(s.t, s.nodes[0]).guest()
	k.durable(1, "s", append(arguments, amqp.Field{Key: "x-queue-type", Value: amqp.LongStr("stream")}))
	k.bye()
}

// smallSegments makes a few dozen messages fill a segment.
var smallSegments = amqp.Field{Key: "x-stream-max-segment-size-bytes", Value: amqp.Long(20_000)}

func (s *replicatedStream) ref(node int) *queueRef { return s.nodes[node].vhost("/").queue("s") }

func (s *replicatedStream) body(n int) string {
	return fmt.Sprintf("message %06d", n) + strings.Repeat(".", s.size)
}

// publish sends n messages through a node, in chunks of up to ten, and waits for their confirms.
func (s *replicatedStream) publish(node, n int) {
	s.t.Helper()
	k := dial(s.t, s.nodes[node]).guest()
	k.confirms(1)
	for i, acked := 1, 0; i <= n; i++ {
		k.publish(1, "", "s", nil, s.body(s.sent))
		for s.sent++; acked < i && (i%10 == 0 || i == n); {
			acked = int(want[amqp.BasicAck](k, 1).DeliveryTag)
		}
	}
	k.bye()
}

// subscribe returns a consumer of the whole stream on a node.
func (s *replicatedStream) subscribe(node int) *client {
	k := dial(s.t, s.nodes[node]).guest()
	call[amqp.BasicQosOk](k, 1, &amqp.BasicQos{PrefetchCount: 10})
	call[amqp.BasicConsumeOk](k, 1, &amqp.BasicConsume{Queue: "s", Arguments: amqp.Table{{Key: "x-stream-offset", Value: amqp.LongStr("first")}}})
	return k
}

// expect reads the messages from one number up to another. Their offsets are ahead of their numbers by jump.
func (s *replicatedStream) expect(k *client, from, to int, jump int64) {
	s.t.Helper()
	for n := from; n < to; n++ {
		d := k.deliver(1)
		v, _ := d.properties(s.t).Headers.Get("x-stream-offset")
		if offset, _ := v.Int(); d.body != s.body(n) || offset != int64(n)+jump {
			s.t.Fatalf("got %.14q at offset %d, want message %d", d.body, offset, n)
		}
		k.send(1, &amqp.BasicAck{DeliveryTag: d.DeliveryTag})
	}
}

// verify checks that a node's own replica is in sync and has the messages from its first offset on.
func (s *replicatedStream) verify(node int) (first int) {
	s.t.Helper()
	r := s.ref(node)
	eventually(s.t, "the replica has everything", func() bool {
		return s.nodes[node].servesStream(r) && r.log.Load().Stats().NextOffset == uint64(s.sent)
	})
	first = int(r.log.Load().Stats().FirstOffset)
	k := s.subscribe(node)
	s.expect(k, first, s.sent, 0)
	k.bye()
	return first
}

func (s *replicatedStream) restart(node int) {
	s.nodes[node] = s.open(s.t, s.nodes[node].NodeName(), s.nodes[node].initial.DataDir)
}

// fence makes one node fence another's process.
func (s *replicatedStream) fence(node, by int) {
	n := s.nodes[node].cluster.(*testNode)
	put(s.t, s.nodes[by], meta.FenceNode{ID: n.config.ID, Process: n.process})
}

func (s *replicatedStream) segments(node int) []string {
	names, _ := filepath.Glob(filepath.Join(s.nodes[node].initial.DataDir, "streams", "*", "*.seg"))
	return names
}

// place sets the nodes that have replicas, and waits until they are the in-sync set.
func (s *replicatedStream) place(nodes ...int) {
	s.t.Helper()
	c := meta.PlaceQueue{Vhost: "/", Name: "s"}
	for _, i := range nodes {
		c.Target = append(c.Target, s.nodes[i].NodeName())
	}
	put(s.t, s.nodes[nodes[0]], c)
	eventually(s.t, "the replicas have moved", func() bool {
		p, _ := s.nodes[nodes[0]].state.View().Placement(s.ref(nodes[0]).id)
		return p.InSync == p.Target
	})
}

// disconnect closes the links to a node's mirrors, and keeps them from connecting again.
func (s *replicatedStream) disconnect(node int) (reconnect func()) {
	set := func(unreachable bool) {
		for _, b := range slices.Delete(slices.Clone(s.nodes), node, node+1) {
			b.cluster.(*testNode).unreachable.Store(unreachable)
		}
	}
	set(true)
	eventually(s.t, "the links are closed", func() bool {
		s.nodes[node].cluster.(*testNode).cut()
		for i := range s.nodes[node].mirrors.senders {
			if s.nodes[node].mirrors.senders[i].Load() != nil {
				return false
			}
		}
		return true
	})
	return func() { set(false) }
}

// Consumers continue through a failover, on nodes with and without a replica, and the old leader catches up.
func TestReplicatedStream_Failover(t *testing.T) {
	t.Parallel()
	s := newReplicatedStream(t, 4)
	s.publish(3, 50)
	if s.ref(3).log.Load() != nil {
		t.Fatal("the fourth node has a replica")
	}
	consumers := []*client{s.subscribe(1), s.subscribe(2), s.subscribe(3)}
	for _, k := range consumers {
		s.expect(k, 0, 20, 0)
	}
	stop(t, s.nodes[0])
	s.publish(3, 50)
	for _, k := range consumers {
		s.expect(k, 20, 100, 0)
		k.bye()
	}
	s.restart(0)
	s.verify(0)
}

func TestReplicatedStream_AllNodesRestart(t *testing.T) {
	t.Parallel()
	s := newReplicatedStream(t, 3, smallSegments)
	s.publish(1, 100)
	for _, b := range s.nodes {
		stop(t, b)
	}
	for i := range s.nodes {
		s.restart(i)
	}
	s.publish(2, 10)
	for i := range s.nodes {
		s.verify(i)
	}
}

// A message that only a deposed leader has is never delivered, and gives way to the next leader's.
func TestReplicatedStream_UncommittedTailIsCut(t *testing.T) {
	t.Parallel()
	s := newReplicatedStream(t, 3)
	s.publish(0, 10)
	consumer, publisher := s.subscribe(0), dial(t, s.nodes[0]).guest()
	s.expect(consumer, 0, 10, 0)
	reconnect := s.disconnect(0)
	publisher.confirms(1)
	publisher.publish(1, "", "s", nil, "never committed")
	eventually(t, "the leader has the message", func() bool { return s.ref(0).log.Load().Stats().EndOffset == 11 })
	old := s.nodes[0].cluster.(*testNode)
	s.fence(0, 1)
	want[amqp.BasicNack](publisher, 1)
	reconnect()
	s.publish(1, 10)
	put(t, s.nodes[1], meta.RegisterNode{ID: old.config.ID, Name: old.config.Name, Process: old.process})
	s.expect(consumer, 10, 20, 0)
	consumer.bye()
	publisher.bye()
	inSync(t, s.nodes[0], "s", 3)
	s.verify(0)
}

// A replica that retention has passed starts again at the leader's first segment, also across a restart.
func TestReplicatedStream_BehindRetention(t *testing.T) {
	t.Parallel()
	const limit = 100_000
	s := newReplicatedStream(t, 3, smallSegments, amqp.Field{Key: "x-max-length-bytes", Value: amqp.Long(limit)})
	s.publish(0, 10)
	stop(t, s.nodes[2])
	s.publish(0, 500)
	eventually(t, "retention has passed the replica", func() bool { return s.ref(0).log.Load().Stats().FirstOffset > 300 })
	for range 2 {
		s.restart(2)
		eventually(t, "the replica's own retention has ended", func() bool {
			l := s.ref(2).log.Load()
			return l != nil && l.Stats().NextOffset == uint64(s.sent) && l.Stats().Bytes <= limit
		})
		if first := s.verify(2); first <= 300 {
			t.Errorf("the replica begins at offset %d", first)
		}
		stop(t, s.nodes[2])
	}
}

func TestReplicatedStream_LostDisk(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(s *replicatedStream) string{
		"everything": func(s *replicatedStream) string { return s.nodes[0].initial.DataDir },
		"a segment":  func(s *replicatedStream) string { return s.segments(0)[1] },
	} {
		t.Run(name, func(t *testing.T) {
			s := newReplicatedStream(t, 3, smallSegments)
			s.publish(0, 400)
			for i := range s.nodes { // the last two stay in sync
				stop(t, s.nodes[2-i])
			}
			if err := os.RemoveAll(lose(s)); err != nil {
				t.Fatal(err)
			}
			s.restart(2)
			s.fence(0, 2)
			s.restart(0) // it is the only live in-sync node, unless it reports its loss
			s.restart(1)
			s.publish(1, 10)
			inSync(t, s.nodes[0], "s", 3)
			if first := s.verify(0); first != 0 {
				t.Errorf("the replica begins at offset %d", first)
			}
		})
	}
}

func TestReplicatedStream_DamagedRecord(t *testing.T) {
	t.Parallel()
	s := newReplicatedStream(t, 3, smallSegments)
	s.publish(0, 400)
	stop(t, s.nodes[2])
	damaged := 0
	for _, name := range s.segments(2) {
		text, err := os.ReadFile(name)
		if at := bytes.Index(text, []byte("message 000042")); err == nil && at >= 0 {
			text[at] ^= 1
			err = os.WriteFile(name, text, 0)
			damaged++
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if damaged != 1 {
		t.Fatalf("%d segments have the message", damaged)
	}
	s.restart(2)
	s.verify(2)
}

func TestReplicatedStream_Delete(t *testing.T) {
	t.Parallel()
	s := newReplicatedStream(t, 3, smallSegments)
	s.publish(0, 400)
	eventually(t, "the replicas have segments", func() bool { return len(s.segments(1)) > 0 && len(s.segments(2)) > 0 })
	stop(t, s.nodes[2])
	k := dial(t, s.nodes[1]).guest()
	call[amqp.QueueDeleteOk](k, 1, &amqp.QueueDelete{Queue: "s"})
	k.bye()
	s.restart(2)
	for i := range s.nodes {
		eventually(t, "the segments are deleted", func() bool { return len(s.segments(i)) == 0 })
	}
}

// Replicas, the leader's included, move while a consumer reads them.
func TestReplicatedStream_AddAndRemoveReplicas(t *testing.T) {
	t.Parallel()
	s := newReplicatedStream(t, 3, smallSegments, amqp.Field{Key: "x-initial-cluster-size", Value: amqp.Long(1)})
	s.publish(0, 400)
	k := s.subscribe(0)
	s.expect(k, 0, 100, 0)
	s.place(1, 2)
	eventually(t, "the old replica is deleted", func() bool { return s.ref(0).log.Load() == nil && len(s.segments(0)) == 0 })
	s.publish(0, 10)
	s.expect(k, 100, 410, 0)
	s.place(0, 1)
	s.publish(2, 10)
	s.expect(k, 410, 420, 0)
	k.bye()
	s.verify(0)
}

// A single node's stream gets replicas when others join it.
func TestReplicatedStream_NodesJoin(t *testing.T) {
	t.Parallel()
	if inTestCluster() {
		t.Skip("the first node must not be a member of another cluster")
	}
	s := &replicatedStream{testCluster: new(testCluster), t: t, size: 1000}
	s.nodes = []*Broker{open(t, Options{NodeName: "amqpd@1", DataDir: t.TempDir()})}
	s.declare(smallSegments)
	s.publish(0, 400)
	stop(t, s.nodes[0])
	s.restart(0)
	s.publish(0, 10)
	s.nodes = append(s.nodes, s.open(t, "amqpd@2", t.TempDir()), s.open(t, "amqpd@3", t.TempDir()))
	inSync(t, s.nodes[0], "s", 3)
	stop(t, s.nodes[0])
	s.publish(1, 10)
	s.verify(1)
	s.verify(2)
}

// Records that travel in pieces arrive whole, live and when a replica catches up.
func TestReplicatedStream_LargeRecords(t *testing.T) {
	t.Parallel()
	s := newReplicatedStream(t, 3)
	s.size = 4 << 20
	stop(t, s.nodes[2])
	s.publish(0, 2)
	s.restart(2)
	s.verify(1)
	s.verify(2)
}

// After ForceLead, no new message gets the offset of a lost one, and a replica that has those starts again.
func TestReplicatedStream_ForceLead(t *testing.T) {
	t.Parallel()
	s := newReplicatedStream(t, 3, smallSegments)
	s.publish(0, 10)
	stop(t, s.nodes[2])
	s.publish(0, 400)
	stop(t, s.nodes[1])
	stop(t, s.nodes[0])
	s.restart(2)
	s.fence(0, 2)
	put(t, s.nodes[2], meta.ForceLead{Vhost: "/", Name: "s", To: s.nodes[2].NodeName()})
	s.publish(2, 10)
	s.restart(0)
	inSync(t, s.nodes[0], "s", 2)
	k := s.subscribe(0)
	s.expect(k, 0, 10, 0)
	s.expect(k, 410, 420, lossJump-400)
	k.bye()
}

// A replica of a stream whose messages have all expired still knows the next offset when it leads.
func TestReplicatedStream_ExpiredKeepsItsOffset(t *testing.T) {
	t.Parallel()
	s := newReplicatedStream(t, 2, amqp.Field{Key: "x-initial-cluster-size", Value: amqp.Long(1)}, amqp.Field{Key: "x-max-age", Value: amqp.LongStr("1s")})
	s.publish(0, 10)
	eventually(t, "the messages have expired", func() bool { return s.ref(0).log.Load().Stats().Messages == 0 })
	s.place(1)
	stop(t, s.nodes[1])
	s.restart(1)
	k := s.subscribe(1)
	s.publish(0, 1)
	s.expect(k, 10, 11, 0)
	k.bye()
}

// A forwarded message that the next leader already has is not stored again when it is resent.
func TestReplicatedStream_ResendIsRecognised(t *testing.T) {
	t.Parallel()
	s := newReplicatedStream(t, 3)
	s.publish(1, 10)
	k := dial(t, s.nodes[1]).guest()
	k.confirms(1)
	s.nodes[2].cluster.(*testNode).unreachable.Store(true) // it is awaited, so nothing is confirmed
	eventually(t, "the third node is disconnected", func() bool {
		for _, r := range *s.nodes[2].mirrors.receivers.Load() {
			_ = r.Close()
		}
		return len(*s.nodes[2].mirrors.receivers.Load()) == 0
	})
	k.publish(1, "", "s", nil, s.body(s.sent))
	s.sent++
	eventually(t, "the second node has the message", func() bool { return s.ref(1).log.Load().Stats().EndOffset == 11 })
	s.fence(0, 1)
	s.nodes[2].cluster.(*testNode).unreachable.Store(false)
	want[amqp.BasicAck](k, 1)
	k.bye()
	s.publish(1, 1)
	s.verify(1)
}

// A single node's offsets jump once after it has lost a segment.
func TestStream_OffsetsJumpAfterALoss(t *testing.T) {
	t.Parallel()
	s, options := &replicatedStream{t: t, size: 1000}, Options{DataDir: t.TempDir()}
	s.nodes = []*Broker{open(t, options)}
	s.declare(smallSegments)
	s.publish(0, 400)
	eventually(t, "there are segments", func() bool { return len(s.segments(0)) > 2 })
	stop(t, s.nodes[0])
	if err := os.Remove(s.segments(0)[1]); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		s.nodes[0] = open(t, options)
		s.publish(0, 1)
		if end := s.ref(0).log.Load().Stats().EndOffset; end != lossJump+uint64(s.sent) {
			t.Errorf("the stream ends at offset %d after %d messages", end, s.sent)
		}
		stop(t, s.nodes[0])
	}
}

// A leader that has not applied a node's fence does not activate its member, which it will drop with the fence.
func TestReplicatedStream_SlowLeaderAndFencedMember(t *testing.T) {
	t.Parallel()
	s := newReplicatedStream(t, 3)
	k := dial(t, s.nodes[1]).guest()
	call[amqp.BasicQosOk](k, 1, &amqp.BasicQos{PrefetchCount: 1})
	call[amqp.BasicConsumeOk](k, 1, &amqp.BasicConsume{Queue: "s", Arguments: amqp.Table{{Key: "x-stream-group", Value: amqp.LongStr("g")}}})
	active := func() bool { return s.ref(1).stream.turns()[0].Number != 0 }
	eventually(t, "the member is active", active)
	s.leave(s.nodes[0])
	s.fence(1, 2)
	n := s.nodes[1].cluster.(*testNode)
	put(t, s.nodes[2], meta.RegisterNode{ID: n.config.ID, Name: n.config.Name, Process: n.process})
	if err := errors.Join(s.nodes[1].streams.reading.AwaitNotes(t.Context(), s.nodes[0].node.ID()), s.nodes[0].streams.reading.AwaitNotes(t.Context(), s.nodes[1].node.ID())); err != nil || active() {
		t.Errorf("the member is active before the leader knows of the fence: %v", err)
	}
	if err := s.nodes[0].node.CatchUp(); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the member is active again", active)
	k.bye()
}

// The leader's census may reach a node that has yet to apply its own fence and return. That fence must not void
// the answer, because no other census follows.
func TestReplicatedStream_CensusOvertakesAFence(t *testing.T) {
	t.Parallel()
	s := newReplicatedStream(t, 3)
	leader, slow := s.nodes[0], s.nodes[1]
	k := dial(t, slow).guest().readStream("s", 1, argGroup, "g", argOffset, "first")
	s.publish(0, 1)
	k.deliver(1)
	before := s.ref(1).stream.turns()[0].Number
	s.leave(slow)
	s.fence(1, 2)
	n := slow.cluster.(*testNode)
	put(t, s.nodes[2], meta.RegisterNode{ID: n.config.ID, Name: n.config.Name, Process: n.process})
	if err := errors.Join(leader.streams.reading.AwaitNotes(t.Context(), slow.node.ID()), slow.node.CatchUp()); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the member has a turn again", func() bool {
		return s.ref(1).stream.turns()[0].Number > before
	})
}

// Streams whose definitions force_boot has lost come back under generated names, whether their records are in
// segments or only in the store. The queues between them stay queues.
func TestRecoverUndefined_Streams(t *testing.T) {
	t.Parallel()
	s := &replicatedStream{testCluster: new(testCluster), t: t, size: 1000}
	s.nodes = s.settle(t, 1)
	known := len(s.entries)
	k := dial(t, s.nodes[0]).guest()
	k.durable(1, "before", nil)
	s.declare(smallSegments)
	k.durable(1, "between", nil)
	k.stream("tail").appendTo("tail", "a b")
	k.publish(1, "", "before", persistent, "m")
	k.publish(1, "", "between", persistent, "m")
	call[amqp.TxCommitOk](k, 1, &amqp.TxCommit{})
	k.bye()
	k = dial(t, s.nodes[0]).guest().readStream("tail", 1, argGroup, "g", argOffset, 0)
	k.ackAll(k.receives("0:a"))
	k.receives("1:b")
	storedOffset(t, s.nodes[0], "tail", "g", 0)
	k.bye()
	s.publish(0, 400)
	eventually(t, "there are segments", func() bool { return len(s.segments(0)) > 2 })
	names := map[string]string{}
	for q := range s.nodes[0].state.View().Queues("/") {
		names[q.Name] = meta.RecoveredName(q.ID)
	}
	stop(t, s.nodes[0])
	s.entries, s.forced = s.entries[:known], 1

	for start := range 2 {
		s.restart(0)
		b := s.nodes[0]
		for name, kind := range map[string]string{"before": "classic", "s": "stream", "between": "classic", "tail": "stream"} {
			if q, there := b.state.View().Queue("/", names[name]); !there || q.Kind != kind {
				t.Fatalf("start %d: %s has become %+v", start, name, q)
			}
		}
		k = dial(t, b).guest().readStream(names["s"], 10, argOffset, "first")
		s.expect(k, 0, 400, 0)
		k.bye()
		if start == 0 {
			dial(t, b).guest().appendTo(names["tail"], "c")
		}
		k = dial(t, b).guest()
		k.readStream(names["tail"], 10, argGroup, "g").receives(fmt.Sprint("1:b ", lossJump+2, ":c"))
		k.bye()
		stop(t, b)
	}
}

// The force-booted node never had the stream. It must not lead it, and the replica that returns last must not
// take the new leader's records for its own.
func TestRecoverUndefined_ReplicatedStream(t *testing.T) {
	t.Parallel()
	s := &replicatedStream{testCluster: new(testCluster), t: t, size: 1000}
	s.nodes = s.settle(t, 4)
	known := len(s.entries)
	stop(t, s.nodes[3])
	s.declare(smallSegments)
	name := meta.RecoveredName(s.ref(0).id)
	s.publish(0, 100)
	s.verify(2)
	stop(t, s.nodes[2])
	s.publish(0, 1)
	stop(t, s.nodes[1])
	stop(t, s.nodes[0])
	s.entries, s.forced = s.entries[:known], 1

	s.restart(3)
	s.restart(2)
	dial(t, s.nodes[3]).guest().appendTo(name, "new")
	s.restart(1)
	s.restart(0)
	inSync(t, s.nodes[2], name, 3)
	for _, b := range s.nodes {
		k := dial(t, b).guest().readStream(name, 10, argOffset, "first")
		s.expect(k, 0, 100, 0)
		k.receives(fmt.Sprint(lossJump+100, ":new"))
		k.bye()
	}
}
