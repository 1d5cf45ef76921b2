package broker

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"go.uber.org/goleak"

	"amqpd/amqp"
	"amqpd/internal/broker/peers/forwardwire"
	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/message"
	"amqpd/internal/policy"
	"amqpd/store"
)

func TestCluster_DefinitionsAreEverywhere(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 3)
	a, b := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
	a.durable(1, "q", nil)
	for i, n := range nodes {
		r := n.vhost("/").queue("q")
		if r == nil {
			t.Fatalf("node %d has no queue", i+1)
		}
		if here := r.here() != nil; here != (i == 0) {
			t.Errorf("node %d has the queue itself: %t", i+1, here)
		}
	}
	b.confirms(1)
	for range 100 {
		b.publish(1, "", "q", persistent, "m")
	}
	answers(t, b, 100)
	eventually(t, "the messages are there", func() bool { n, _ := nodes[0].queue("/", "q").counters(); return n == 100 })
	b.bye()
	a.bye()
}

// inTestCluster makes every test in the package run on the only node of a cluster.
func inTestCluster() bool { return os.Getenv("BROKER_IN_CLUSTER") != "" }

// testClusters holds the one-node clusters by node ID, for the life of the process.
var testClusters sync.Map

func joinOwnTown(c cluster.Config) (Cluster, error) {
	w, _ := testClusters.LoadOrStore(c.ID, new(testCluster))
	return w.(*testCluster).join(c)
}

// Queues on another node behave like local ones.
func TestCluster_RemoteQueues(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 3)
	home, k := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
	home.durable(1, "q", nil)
	home.confirms(1)
	for i := range 10 {
		home.publish(1, "", "q", persistent, fmt.Sprint(i))
	}
	answers(t, home, 10)
	if ok := call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: "q", Durable: true}); ok.MessageCount != 10 {
		t.Errorf("%d messages, want 10", ok.MessageCount)
	}
	first, ok := k.get(1, "q", false)
	if !ok || first.body != "0" || first.DeliveryTag != 1 {
		t.Fatalf("basic.get gave %+v, %t", first, ok)
	}
	call[amqp.BasicQosOk](k, 1, &amqp.BasicQos{PrefetchCount: 4})
	k.consume(1, "q", false)
	for i := 1; i <= 4; i++ {
		if d := k.deliver(1); d.body != fmt.Sprint(i) || d.DeliveryTag != uint64(i+1) || d.Redelivered {
			t.Errorf("delivery %d: %+v", i, d)
		}
	}
	k.send(1, &amqp.BasicNack{DeliveryTag: 1, Requeue: true}, &amqp.BasicAck{DeliveryTag: 3}, &amqp.BasicAck{DeliveryTag: 5, Multiple: true})
	for _, want := range []string{"0", "5", "6", "7"} {
		if d := k.deliver(1); d.body != want || d.Redelivered != (want == "0") {
			t.Errorf("got %q, redelivered %t; want %q", d.body, d.Redelivered, want)
		}
	}
	call[amqp.BasicCancelOk](k, 1, &amqp.BasicCancel{ConsumerTag: "q"})
	k.bye()
	eventually(t, "what the client held is back", func() bool { n, _ := nodes[0].queue("/", "q").counters(); return n == 6 })
	other := dial(t, nodes[2]).guest()
	if d, _ := other.get(1, "q", true); d.body != "0" || !d.Redelivered {
		t.Errorf("the first one is %q, redelivered %t", d.body, d.Redelivered)
	}
	if n := call[amqp.QueuePurgeOk](other, 1, &amqp.QueuePurge{Queue: "q"}).MessageCount; n != 5 {
		t.Errorf("%d messages were purged, want 5", n)
	}
	if n := call[amqp.QueueDeleteOk](other, 1, &amqp.QueueDelete{Queue: "q", IfEmpty: true}).MessageCount; n != 0 {
		t.Errorf("%d messages were deleted, want none", n)
	}
	if r := nodes[1].vhost("/").queue("q"); r != nil {
		t.Error("the queue is still there on another node")
	}
	other.bye()
	home.bye()
}

func TestCluster_TransactionsAndDeadLetters(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	a, b := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
	a.durable(1, "in", amqp.Table{{Key: "x-dead-letter-exchange", Value: amqp.LongStr("")}, {Key: "x-dead-letter-routing-key", Value: amqp.LongStr("dead")}})
	b.durable(1, "out", nil)
	b.durable(1, "dead", nil)
	a.confirms(1)
	for i := range 3 {
		a.publish(1, "", "in", persistent, fmt.Sprint(i))
	}
	answers(t, a, 3)

	b.channel(2)
	call[amqp.TxSelectOk](b, 2, &amqp.TxSelect{})
	b.consume(2, "in", false)
	for range 3 {
		b.deliver(2)
	}
	b.publish(2, "", "out", persistent, "done")
	b.publish(2, "", "in", persistent, "3")
	b.send(2, &amqp.BasicAck{DeliveryTag: 1})
	call[amqp.TxRollbackOk](b, 2, &amqp.TxRollback{})
	b.publish(2, "", "out", persistent, "done")
	b.publish(2, "", "in", persistent, "4")
	b.send(2, &amqp.BasicAck{DeliveryTag: 1}, &amqp.BasicReject{DeliveryTag: 2})
	b.send(2, &amqp.TxCommit{})
	if d := b.deliver(2); d.body != "4" {
		t.Errorf("got %q from the transaction", d.body)
	}
	want[amqp.TxCommitOk](b, 2)
	if d, ok := b.get(1, "out", true); !ok || d.body != "done" {
		t.Errorf("got %+v from the queue of this node", d)
	}
	if d := b.awaitGet(1, "dead"); d.body != "1" {
		t.Errorf("the dead letter is %q", d.body)
	}
	b.bye()
	eventually(t, "2 and 4 are back", func() bool { n, _ := nodes[0].queue("/", "in").counters(); return n == 2 })
	a.bye()
}

// A direct reply reaches its requester on any node.
func TestCluster_DirectReplyTo(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 3)
	home, asks, serves := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest(), dial(t, nodes[2]).guest()
	home.durable(1, "work", nil)
	call[amqp.BasicConsumeOk](asks, 1, &amqp.BasicConsume{Queue: replyToAddress, ConsumerTag: "replies", NoAck: true})
	asks.publish(1, "", "work", &amqp.PropertyList{ReplyTo: replyToAddress}, "question")
	question := serves.awaitGet(1, "work")
	address := question.properties(t).ReplyTo
	call[amqp.QueueDeclareOk](serves, 1, &amqp.QueueDeclare{Queue: address, Passive: true})
	serves.publish(1, "", address, nil, "answer")
	if d := asks.deliver(1); d.body != "answer" || d.ConsumerTag != "replies" {
		t.Errorf("got %+v", d)
	}
	for _, k := range []*client{home, asks, serves} {
		k.bye()
	}
}

// An alarm on one node blocks publishers on all nodes.
func TestCluster_AlarmsAreEverywhere(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	k := dial(t, nodes[1]).guest()
	nodes[0].SetAlarm(AlarmDisk, true)
	k.publish(1, "", "nowhere", nil, "m")
	if m := want[amqp.ConnectionBlocked](k, 0); m.Reason != "low on disk" {
		t.Errorf("%+v", m)
	}
	if nodes[1].OwnAlarms() != 0 {
		t.Error("the other node counts it as its own")
	}
	nodes[0].SetAlarm(AlarmDisk, false)
	want[amqp.ConnectionUnblocked](k, 0)
	k.bye()
}

// No Raft entry is spent on durability marks while a disk is full.
func TestCluster_MarkStandsInADiskAlarm(t *testing.T) {
	t.Parallel()
	b := new(testCluster).settle(t, 2)[0]
	mark := b.clusterConfig().Durable
	before := mark()
	b.SetAlarm(AlarmDisk, true)
	b.awaitDurable(b.store.WriteDefinitions([]store.Change{{Key: dataLossKey}}))
	if mark() != before {
		t.Error("the mark rises")
	}
	if b.SetAlarm(AlarmDisk, false); mark() <= before {
		t.Error("it stands after the alarm")
	}
}

// A queue whose node is down is unavailable: publishes wait and consumers are cancelled. Its messages
// are there when the node returns.
func TestCluster_NodeDownAndBack(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	nodes, dir := w.settle(t, 2), t.TempDir()
	third := w.open(t, "amqpd@3", dir)
	c, b := dial(t, third).guest(), dial(t, nodes[1]).guest()
	c.durable(1, "q", nil)
	b.confirms(1)
	b.publish(1, "", "q", persistent, "before")
	answers(t, b, 1)
	b.channel(2)
	b.consume(2, "q", false)
	b.deliver(2)
	stop(t, third)
	if m := want[amqp.BasicCancel](b, 2); m.ConsumerTag != "q" {
		t.Errorf("%+v", m)
	}
	b.send(2, &amqp.BasicAck{DeliveryTag: 1}) // has no effect
	b.channel(3)
	b.send(3, &amqp.QueueDeclare{Queue: "q", Durable: true})
	if m := want[amqp.ChannelClose](b, 3); m.ReplyCode != amqp.CodeNotFound || m.ReplyText != "NOT_FOUND - home node 'amqpd@3' of durable queue 'q' in vhost '/' is down or inaccessible" {
		t.Errorf("%+v", m)
	}
	b.send(3, &amqp.ChannelCloseOk{})
	b.publish(1, "", "q", persistent, "meanwhile")
	w.open(t, "amqpd@3", dir)
	answers(t, b, 2)
	for _, want := range []string{"before", "meanwhile"} {
		if d, ok := b.get(1, "q", true); !ok || d.body != want || d.Redelivered != (want == "before") {
			t.Errorf("got %+v, want %s", d, want)
		}
	}
	b.bye()
}

// A publisher that is blocked by a full forwarder to a frozen node can still be closed.
func TestCluster_PublisherThatWaitsCanBeClosed(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	nodes := w.settle(t, 2)
	home, k := dial(t, nodes[1]).guest(), dial(t, nodes[0]).guest()
	home.durable(1, "q", nil)
	home.bye()
	freeze(nodes[1])
	body := strings.Repeat("m", 1<<20)
	for range forwardHigh >> 20 {
		k.publish(1, "", "q", nil, body)
	}
	c := nodes[0].theOnly(t)
	eventually(t, "the publisher waits", func() bool { return c.flow.blocked.Load() })
	forceClose([]*conn{c}, amqp.ConnectionForced("test"))
	if m := k.closed(); m.ReplyCode != amqp.CodeConnectionForced {
		t.Errorf("the client is told %+v", m)
	}
	crash(nodes[1]) // so that Stop does not wait for it
}

// A node with an empty disk replaces a lost one. The queues that only the lost node had can then be
// deleted and declared again.
func TestCluster_NodeIsReplaced(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	nodes := w.settle(t, 2)
	third := w.open(t, "amqpd@3", t.TempDir())
	c := dial(t, third).guest()
	c.durable(1, "q", nil)
	stop(t, third)
	b := dial(t, nodes[0]).guest()
	b.send(1, &amqp.QueueDelete{Queue: "q"})
	if m := want[amqp.ChannelClose](b, 1); m.ReplyCode != amqp.CodeNotFound {
		t.Errorf("while its node may come back: %+v", m)
	}
	b.send(1, &amqp.ChannelCloseOk{})
	w.open(t, "amqpd@3", t.TempDir())
	b.channel(2)
	call[amqp.QueueDeleteOk](b, 2, &amqp.QueueDelete{Queue: "q"})
	if ok := call[amqp.QueueDeclareOk](b, 2, &amqp.QueueDeclare{Queue: "q", Durable: true}); ok.MessageCount != 0 {
		t.Errorf("%+v", ok)
	}
	b.bye()
}

// A node that has fallen behind restores a snapshot, and its running queues and exchanges follow it.
func TestCluster_SnapshotForARunningNode(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	nodes := w.settle(t, 3)
	first, late := nodes[0], nodes[2]
	algorithm, hash, err := first.HashPassword(meta.HashSHA256, "u")
	if err != nil {
		t.Fatal(err)
	}
	put(t, first, meta.PutUser{User: meta.User{Name: "u", PasswordHash: hash, HashingAlgorithm: algorithm}})
	put(t, first, meta.PutPermission{Permission: meta.Permission{User: "u", Vhost: "/"}})
	a, c := dial(t, first).guest(), dial(t, late).guest()
	for _, name := range []string{"kept", "changed", "gone", "again"} {
		c.durable(1, name, nil)
	}
	for range 3 {
		c.publish(1, "", "kept", persistent, "m")
		c.publish(1, "", "changed", persistent, "m")
	}
	c.consume(1, "gone", false)
	u := dial(t, late)
	u.login("u", "u", "/")

	w.leave(late)
	for _, command := range []meta.Command{
		meta.DeleteQueue{Vhost: "/", Name: "gone"}, meta.DeleteQueue{Vhost: "/", Name: "again"},
		meta.PutPolicy{Policy: meta.Policy{Vhost: "/", Name: "p", Pattern: "^kept$", ApplyTo: "queues", Definition: policy.Definition{"max-length": int64(2)}}},
		meta.SetQueueArguments{Vhost: "/", Name: "changed", Set: amqp.Table{{Key: "x-max-length", Value: amqp.Long(1)}}},
		meta.Bind{Binding: meta.Binding{Vhost: "/", Source: "amq.fanout", Destination: "kept", DestinationType: "queue"}},
		meta.DeleteUser{Name: "u"},
	} {
		put(t, first, command)
	}
	a.durable(1, "again", nil)
	a.durable(1, "new", nil)
	put(t, first, meta.DeletePermission{User: "guest", Vhost: "/"})
	var told []string
	stop := late.Watch(func(e Event) {
		if e.Kind != "connection" {
			told = append(told, fmt.Sprint(e.Kind, " ", e.Action, " ", e.Name))
		}
	})
	w.catchUp(t, late, first)
	stop()

	if m := want[amqp.BasicCancel](c, 1); m.ConsumerTag != "gone" {
		t.Errorf("%+v", m)
	}
	for name, want := range map[string]int{"kept": 2, "changed": 1} {
		eventually(t, fmt.Sprintf("%s has %d messages", name, want), func() bool {
			n, _ := late.queue("/", name).counters()
			return n == want
		})
	}
	if r := late.vhost("/").queue("again"); r == nil || r.here() != nil {
		t.Error("a queue that was declared on another node meanwhile is still here")
	}
	if m := u.closed(); m.ReplyText != "CONNECTION_FORCED - user 'u' is deleted" {
		t.Errorf("%+v", m)
	}
	slices.Sort(told)
	if wanted := []string{
		"binding created amq.fanout", "permission deleted guest", "policy changed p", "queue created again", "queue created new",
		"queue deleted again", "queue deleted gone", "user deleted u",
	}; !slices.Equal(told, wanted) {
		t.Errorf("told of %q, want %q", told, wanted)
	}
	c.send(1, &amqp.QueueDeclare{Queue: "refused"})
	if m := want[amqp.ChannelClose](c, 1); m.ReplyCode != amqp.CodeAccessRefused {
		t.Errorf("a permission that is gone still counts: %+v", m)
	}
	put(t, first, meta.PutPermission{Permission: meta.Permission{User: "guest", Vhost: "/", Configure: ".*", Write: ".*", Read: ".*"}})
	c.channel(2)
	c.confirms(2)
	c.publish(2, "amq.fanout", "", persistent, "m")
	c.publish(2, "", "new", persistent, "m")
	answers(t, c, 2)
	if d, ok := a.get(1, "new", true); !ok || d.body != "m" {
		t.Errorf("got %+v from the new queue", d)
	}
	c.bye()
	a.bye()
}

// A closing connection's exclusive queues are deleted with one proposal, which is retried once there
// is a majority again.
func TestCluster_QueuesOfAConnectionEndTogether(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	nodes := w.settle(t, 2)
	agreed := func() int {
		w.turn.Lock()
		defer w.turn.Unlock()
		return len(w.entries)
	}
	none := func() bool { return nodes[1].state.View().QueueCount("/") == 0 }
	for _, majority := range []bool{true, false} {
		k := dial(t, nodes[0]).guest()
		for i := range 20 {
			call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: fmt.Sprint("mine", i), Exclusive: true})
			call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: fmt.Sprint("unused", i), AutoDelete: true})
			k.consume(1, fmt.Sprint("unused", i), false)
		}
		before := agreed()
		w.reach(nodes[0], majority)
		k.bye()
		if !majority {
			if none() {
				t.Error("the queues are gone without a decision")
			}
			w.reach(nodes[0], true)
		}
		eventually(t, "the queues are gone", none)
		if n := agreed() - before; n != 2 {
			t.Errorf("majority %t: %d decisions, want one for exclusive queues and one for unused ones", majority, n)
		}
	}
}

// An exclusive queue that is committed after its declare timed out belongs to its connection, or is
// deleted if that has closed.
func TestCluster_ExclusiveQueueThatComesLate(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	k := dial(t, nodes[0]).guest()
	late := func(name, owner string) meta.Command {
		return meta.PutQueue{Queue: meta.Queue{Vhost: "/", Name: name, Exclusive: true, Owner: owner, Kind: "classic", Home: nodes[0].node.ID()}}
	}
	put(t, nodes[1], late("mine", nodes[0].theOnly(t).name))
	put(t, nodes[1], late("nobody's", "gone -> gone"))
	call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: "mine", Exclusive: true})
	count := func(n int) func() bool { return func() bool { return nodes[1].state.View().QueueCount("/") == n } }
	eventually(t, "a queue without a connection is gone", count(1))
	k.bye()
	eventually(t, "the other one goes with its connection", count(0))
}

// A node that is cut off cannot know which queues exist, so it nacks an unroutable message instead of
// confirming or returning it.
func TestCluster_CutOffNodeRefusesWhatFindsNoQueue(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	nodes := w.settle(t, 2)
	a, b := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
	b.confirms(1)
	b.write(publishing(1, "", "q", true, persistent, "early"))
	want[amqp.BasicReturn](b, 1)
	b.content()
	want[amqp.BasicAck](b, 1)

	w.cutOff(nodes[1])
	a.durable(1, "q", nil)
	b.write(publishing(1, "", "q", true, persistent, "lost"))
	want[amqp.BasicNack](b, 1)

	w.catchUp(t, nodes[1], nodes[0])
	w.reach(nodes[1], true)
	b.write(publishing(1, "", "q", true, persistent, "late"))
	want[amqp.BasicAck](b, 1)
	if d, ok := a.get(1, "q", true); !ok || d.body != "late" {
		t.Errorf("got %q", d.body)
	}
}

// A transaction may be larger than one read of the other node.
func TestCluster_LargeTransaction(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	home, k := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
	home.durable(1, "q", nil)
	call[amqp.TxSelectOk](k, 1, &amqp.TxSelect{})
	body := func(i int) string { return strings.Repeat(fmt.Sprintf("%07d ", i), 2<<10) }
	const messages = 100
	for i := range messages {
		k.publish(1, "", "q", persistent, body(i))
	}
	call[amqp.TxCommitOk](k, 1, &amqp.TxCommit{})
	for i := range messages {
		if d, ok := home.get(1, "q", true); !ok || d.body != body(i) {
			t.Fatalf("message %d begins with %q, %t", i, d.body[:min(len(d.body), 16)], ok)
		}
	}
	k.bye()
	home.bye()
}

// If part of a transaction is rerouted to another node, the rest is still atomic.
func TestCluster_TransactionIsTakenApart(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 3)
	for i, name := range []string{"stays", "moves"} {
		k := dial(t, nodes[i]).guest()
		k.durable(1, name, nil)
		k.bye()
	}
	stays, moves := nodes[2].vhost("/").queue("stays").id, nodes[2].vhost("/").queue("moves").id
	f := nodes[2].peers.forwarders.to(nodes[0].node.ID())
	f.mu.Lock()
	defer f.mu.Unlock()
	payload := make([]byte, 2+message.PropertiesAt) // an empty message without exchange or key
	for i, to := range []uint64{stays, moves, stays, moves, stays} {
		flags := byte(forwardwire.Group)
		if i >= 3 {
			flags = 0
		}
		f.last++
		f.append(f.last, flags, []uint64{to}, payload)
	}
	if left, _ := f.extractMoved(); len(left) != 2 {
		t.Fatalf("%d messages go elsewhere, want 2", len(left))
	}
	var groups []bool
	for b := f.chunks[0].bytes; len(b) > 0; b = b[4+binary.BigEndian.Uint32(b):] {
		groups = append(groups, b[4+8]&forwardwire.Group != 0)
	}
	if want := []bool{true, false, false}; !slices.Equal(groups, want) {
		t.Errorf("more of the group follows: %t, want %t", groups, want)
	}
}

// A node that was removed from the cluster is no longer dialled.
func TestCluster_ForgottenNodeIsLeftAlone(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	home, k := dial(t, nodes[1]).guest(), dial(t, nodes[0]).guest()
	home.durable(1, "q", nil)
	k.confirms(1)
	k.publish(1, "", "q", persistent, "m")
	answers(t, k, 1)
	home.bye()
	f := nodes[0].peers.forwarders.to(nodes[1].node.ID())
	stop(t, nodes[1])
	if err := nodes[0].Forget(t.Context(), nodeActor, "amqpd@2", true); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the forwarder ends", func() bool {
		f.mu.Lock()
		defer f.mu.Unlock()
		return !f.running
	})
	k.bye()
}

// A start that fails on its definitions file frees the cluster ports for the next start in the same
// process.
func TestCluster_FailedStartLeavesNothing(t *testing.T) {
	before := goleak.IgnoreCurrent()
	file := filepath.Join(t.TempDir(), "definitions.json")
	if err := os.WriteFile(file, []byte(`{"queues":[{"name":"q","vhost":"nowhere"}]}`), 0o600); err != nil {
		t.Fatal(err)
	}
	w := new(testCluster)
	_, err := Open(Options{NodeName: "amqpd@1", DataDir: t.TempDir(), PasswordHashing: meta.HashSHA256, Join: w.join, Definitions: file})
	if wrong := (*DefinitionsError)(nil); !errors.As(err, &wrong) {
		t.Errorf("the start ends with %v", err)
	}
	if len(w.nodes) > 0 {
		t.Error("the node is still in its cluster")
	}
	goleak.VerifyNone(t, before)
}

// unserving is a test node whose Serve fails.
type unserving struct{ *testNode }

func (unserving) Serve(context.Context) error { return cluster.ErrNoLeader }

// A node that fails at the last step of its start stops following its leaders.
func TestCluster_StartThatFailsLateLeavesNothing(t *testing.T) {
	w, dir := new(testCluster), t.TempDir()
	first, second := w.open(t, "amqpd@1", t.TempDir()), w.open(t, "amqpd@2", dir)
	mirrorAll(t, first)
	k := dial(t, first).guest()
	k.durable(1, "q", nil)
	k.bye()
	inSync(t, first, "q", 2)
	stop(t, second)
	before := goleak.IgnoreCurrent()
	_, err := Open(Options{NodeName: "amqpd@2", DataDir: dir, PasswordHashing: meta.HashSHA256, Join: func(c cluster.Config) (Cluster, error) {
		n, err := w.join(c)
		return unserving{n.(*testNode)}, err
	}})
	if !errors.Is(err, cluster.ErrNoLeader) {
		t.Errorf("the start ends with %v", err)
	}
	goleak.VerifyNone(t, before)
}

// A forwarder releases a leaderless queue when that queue is deleted.
func TestCluster_DeletedQueueIsNotHeld(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	home := dial(t, nodes[1]).guest()
	home.durable(1, "q", nil)
	r, f := nodes[0].vhost("/").queue("q"), nodes[0].peers.forwarders.to("lost")
	r.place.Store(&place{node: nodes[1].node.ID()})
	f.holds = map[*queueRef]uint64{r: 1}
	call[amqp.QueueDeleteOk](home, 1, &amqp.QueueDelete{Queue: "q"})
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.releaseHolds(); len(f.holds) > 0 {
		t.Error("the queue is still held")
	}
	home.bye()
}

// A forwarded message for an unknown queue is nacked while the node cannot catch up. It is not dropped
// as if the queue had been deleted.
func TestCluster_MessageForAQueueUnheardOf(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	nodes := w.settle(t, 2)
	home, other := nodes[0], nodes[1]
	w.leave(home)
	w.reach(home, false)
	put(t, other, meta.PutQueue{Queue: meta.Queue{Vhost: "/", Name: "q", Durable: true, Kind: "classic", Home: home.node.ID()}})
	forwarded := binary.BigEndian.AppendUint16(make([]byte, 8+1), 1)
	forwarded = binary.BigEndian.AppendUint64(forwarded, other.vhost("/").queue("q").id)
	forwarded = append(forwarded, make([]byte, 2+message.PropertiesAt)...)
	in := &receiver{b: home, t: newBatch(home)}
	for i := range 2 {
		err := in.message(forwarded)
		if err != nil {
			t.Fatal(err)
		}
		if refused := in.t.msgs[i].refused; refused != (i == 0) {
			t.Errorf("message %d is refused: %t", i, refused)
		}
		if i == 0 {
			w.reach(home, true)
		}
	}
	in.t.end()
	if n, _ := home.queue("/", "q").counters(); n != 1 {
		t.Errorf("the queue has %d messages, want 1", n)
	}
}

// intercept makes a node serve a service on the connection that wrap returns, or refuse it if that is nil.
func intercept(b *Broker, service string, wrap func(cluster.Peer, net.Conn) net.Conn) {
	n := b.cluster.(*testNode)
	n.mu.Lock()
	defer n.mu.Unlock()
	serve := n.services[service]
	n.services[service] = func(from cluster.Peer, nc net.Conn) {
		if wrapped := wrap(from, nc); wrapped != nil {
			serve(from, wrapped)
		}
	}
}
