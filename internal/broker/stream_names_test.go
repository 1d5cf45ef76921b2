package broker

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/protocol"
	"amqpd/internal/stream"
)

// storeNames stores offset 0 under many names, as a restore does: without asking a quota.
func storeNames(t *testing.T, leader *Broker, name string, count int) {
	t.Helper()
	if !leader.queue("/", name).commit(t.Context(), func(w *stream.Writer) {
		for i := range count {
			w.StoreOffset(fmt.Sprint("r", i), 0)
		}
	}) {
		t.Fatal("the offsets are not committed")
	}
}

// shortStream declares a stream that keeps only its last few kilobytes.
func (k *client) shortStream(name string) *client {
	return k.stream(name, "x-max-length-bytes", 3500, "x-stream-max-segment-size-bytes", 1000)
}

// passNames makes retention pass the offsets of storeNames in a shortStream.
func (k *client) passNames(b *Broker, name string) {
	for range 8 {
		k.appendTo(name, strings.Repeat("x", 1000))
	}
	eventually(k.t, "retention has removed messages", func() bool { return logOf(b, name).Stats().FirstOffset > 1 })
}

func TestStreamNames_DeletedOnReplicasAndInBackups(t *testing.T) {
	t.Parallel()
	nodes := newReplicatedStream(t, 3).nodes
	k := dial(t, nodes[1]).guest()
	k.appendTo("s", "a", headerProducer, "p", headerSequence, 1)
	k.appendTo("s", "b", headerProducer, "p2", headerSequence, 2)
	member := dial(t, nodes[1]).guest().readStream("s", 9, argGroup, "running", argOffset, "first")
	member.ackAll(member.receives("0:a 1:b"))
	storedOffset(t, nodes[0], "s", "running", 1)
	storeNames(t, nodes[0], "s", 3)
	agent, _ := nodes[2].As(Actor{User: "guest"}, "/")
	for s, want := range map[NameSelection]string{{Name: "r", Prefix: true}: "3 1 <nil>", {Name: "p", Producers: true}: "1 0 <nil>"} {
		if got := fmt.Sprint(agent.DeleteStreamNames("s", s)); got != want {
			t.Errorf("%+v: got %s, want %s", s, got, want)
		}
	}
	restored := open(t, Options{})
	backUp(t, nodes[0]).restore(t, restored)
	for _, b := range []*Broker{nodes[0], nodes[1], nodes[2], restored} {
		eventually(t, "only the other names are left", func() bool {
			l := logOf(b, "s")
			return l != nil && fmt.Sprint(l.Tracked()) == "map[p2:2] map[running:1]"
		})
	}
	dial(t, restored).guest().readStream("s", 9, argOffset, "first").receives("0:a 1:b")
}

func TestStreamNames_ExpiredOnesMakeRoomInOtherStreams(t *testing.T) {
	t.Parallel()
	b := open(t, Options{Caps: Caps{StreamNamesMemory: 20_000}})
	k := dial(t, b).guest().shortStream("old").stream("s")
	storeNames(t, b, "old", 100)
	storeNames(t, b, "s", 10)
	k.passNames(b, "old")
	eventually(t, "the quota has room", func() bool {
		return b.StreamTotals().NamesForgotten == 100 && b.Quotas()[quotaStreamNames].Used < 10_000
	})
	k.readStream("s", 1, argGroup, "new")
	if n := len(b.StreamNames("/", "s")); n != 11 {
		t.Errorf("%d names, want 11", n)
	}
}

func TestStreamNames_ExpiredOnesStayBelowTheBounds(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	k := dial(t, b).guest().shortStream("s")
	storeNames(t, b, "s", 100)
	k.passNames(b, "s")
	eventually(t, "the leader knows which groups are in use", b.queue("/", "s").stream.reading.CountGroups)
	b.sweepNames()
	if names, series := len(b.StreamNames("/", "s")), len(b.MonitoredGroups("/", "s", time.Time{})); names != 100 || series != monitoredExpired {
		t.Errorf("%d names, of which %d are monitored", names, series)
	}
	storeNames(t, b, "s", 30_000)
	b.sweepNames()
	if logOf(b, "s").Crowded() {
		t.Error("the names exceed their share of the stream")
	}
}

func TestStreamNames_OffsetsInTheStreamAreNotDisplaced(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	dial(t, b).guest().stream("s").appendTo("s", "a b")
	storeNames(t, b, "s", stream.MaxNames)
	b.sweepNames()
	b.queue("/", "s").stream.reading.StoreOffset("stored", 1)
	agent, _ := b.As(Actor{User: "guest"}, "/")
	if _, err := agent.ResetGroup("s", "new", protocol.Start{Kind: protocol.StartFirst}); !strings.Contains(fmt.Sprint(err), "maximum of 65536") {
		t.Errorf("a new group: %v", err)
	}
	if uses := fmt.Sprint(b.LimitUse()); !strings.Contains(uses, "offsets in the stream “s” 65536 65536") {
		t.Errorf("the use of limits: %s", uses)
	}
	_, kept := logOf(b, "s").Offset("r0")
	if refused, series := b.StreamTotals().NamesRefused, len(b.MonitoredGroups("/", "s", time.Time{})); !kept || refused < 2 || series != monitoredOffsets {
		t.Errorf("the oldest offset is kept: %v; %d refusals; %d are monitored", kept, refused, series)
	}
}

func TestStreamNames_ForgottenProducerGoesOn(t *testing.T) {
	t.Parallel()
	onEachNode(t, func(t *testing.T, leader, b *Broker) {
		k := dial(t, b).guest()
		k.confirms(1)
		agent, _ := leader.As(Actor{User: "guest"}, "/")
		for n := range 2 {
			k.publish(1, "", "s", &amqp.PropertyList{Headers: fields(headerProducer, "p", headerSequence, n)}, "")
			want[amqp.BasicAck](k, 1)
			if deleted, _, err := agent.DeleteStreamNames("s", NameSelection{Name: "p", Producers: true}); deleted != 1 {
				t.Fatal("the producer is not deleted:", err)
			}
		}
	})
}

func TestStreamNames_ProducerLearnsOfLostConfirmedMessages(t *testing.T) {
	t.Parallel()
	nodes := newReplicatedStream(t, 2, amqp.Field{Key: "x-initial-cluster-size", Value: amqp.Long(1)}).nodes
	k := dial(t, nodes[1]).guest()
	k.confirms(1)
	k.publish(1, "", "s", &amqp.PropertyList{Headers: fields(headerProducer, "p", headerSequence, 1)}, "")
	want[amqp.BasicAck](k, 1)
	stop(t, nodes[0])
	forcePromote(t, nodes[0], nodes[1], "/", "s")
	k.publish(1, "", "s", &amqp.PropertyList{Headers: fields(headerProducer, "p", headerSequence, 2)}, "")
	want[amqp.BasicNack](k, 1)
}

func TestStreamNames_NewLeaderKeepsOffsetsOfMembers(t *testing.T) {
	t.Parallel()
	s := newReplicatedStream(t, 2)
	dial(t, s.nodes[0]).guest().appendTo("s", "a")
	member := dial(t, s.nodes[1]).guest().readStream("s", 9, argGroup, "running", argOffset, "first")
	member.ackAll(member.receives("0:a"))
	storedOffset(t, s.nodes[0], "s", "running", 0)
	q := s.nodes[0].queue("/", "s")
	p, _ := s.nodes[0].state.View().Placement(q.id)
	s.nodes[1].definitions.Lock() // the member's node learns of the new epoch late
	moved := make(chan error, 1)
	go func() {
		moved <- s.nodes[0].Apply(meta.MoveLead{Moves: []meta.LeadMove{{Queue: q.id, Epoch: p.Epoch, Version: p.Version, To: p.Leader}}})
	}()
	eventually(t, "the epoch has begun", func() bool { return q.stream.reading.CurrentEpoch() > p.Epoch })
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // the replica cannot confirm now
	q.answerForget(ctx, &streamQuery{Kind: queryForget, Names: NameSelection{Prefix: true}})
	_, kept := q.led.log.Offset("running")
	s.nodes[1].definitions.Unlock()
	if err := <-moved; err != nil || !kept {
		t.Errorf("the offset is kept: %v; error: %v", kept, err)
	}
}
