package broker

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/broker/declare/defs"
	"amqpd/internal/cluster/meta"
)

// Messages of queues and delayed exchanges whose definitions were lost move to recovery queues at the
// next start, and stay there. No new queue gets an ID that the store has used.
func TestRecoverUndefined(t *testing.T) {
	t.Parallel()
	w, dir := new(testCluster), t.TempDir()
	b := w.open(t, "amqpd@1", dir)
	k := dial(t, b).guest()
	k.durable(1, "known", nil)
	known := len(w.entries)
	for _, name := range []string{"empty", "lost", "too"} {
		k.durable(1, name, nil)
	}
	later(k)
	k.confirms(1)
	k.publish(1, "later", "", delay(3_600_000), "delayed")
	transient := &amqp.PropertyList{DeliveryMode: 2, Expiration: "3600000"}
	for _, name := range []string{"known", "lost", "too", "lost"} {
		k.publish(1, "", name, transient, name)
	}
	answers(t, k, 5)
	id := func(name string) uint64 {
		q, _ := b.state.View().Queue("/", name)
		return q.ID
	}
	delayQueue := b.vhost("/").delayedExchange("later").queue()
	lost, too, delayed := meta.RecoveredName(id("lost")), meta.RecoveredName(id("too")), meta.RecoveredName(delayQueue.id)
	k.bye()
	stop(t, b)
	w.entries = w.entries[:known]
	for start := range 3 {
		b = w.open(t, "amqpd@1", dir)
		k = dial(t, b).guest()
		if start == 0 {
			k.durable(1, "new", nil)
			k.confirms(1)
			k.publish(1, "", "new", persistent, "new")
			answers(t, k, 1)
		}
		for name, messages := range map[string]int{"known": 1, lost: 2, too: 1, delayed: 1, "new": 1} {
			if n, _ := b.queue("/", name).counters(); n != messages {
				t.Errorf("start %d: %s has %d messages, want %d", start, name, n, messages)
			}
		}
		for _, name := range []string{"known", lost, delayed} {
			a, err := b.As(Actor{User: "guest"}, "/")
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range browseAll(t, a, BrowseQuery{Queue: name, Limit: 10}) {
				if stays := m.Expires.IsZero(); stays != (name != "known") {
					t.Errorf("start %d: a message of %s expires: %t", start, name, !stays)
				}
			}
		}
		var names []string
		for q := range b.state.View().Queues("/") {
			names = append(names, q.Name)
		}
		if want := []string{lost, too, delayed, "known", "new"}; !slices.Equal(names, want) {
			t.Errorf("start %d: the queues are %q, want %q", start, names, want)
		}
		k.bye()
		stop(t, b)
	}
}

// A recovered queue gets its replicas back on the nodes that had them.
func TestRecoverUndefined_Replicas(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	dirs := []string{t.TempDir(), t.TempDir()}
	nodes := []*Broker{w.open(t, "amqpd@1", dirs[0]), w.open(t, "amqpd@2", dirs[1])}
	mirrorAll(t, nodes[0])
	known := len(w.entries)
	k := dial(t, nodes[0]).guest()
	k.durable(1, "lost", nil)
	lost := meta.RecoveredName(nodes[0].vhost("/").queue("lost").id)
	publish := func(k *client, queue string, messages ...string) {
		t.Helper()
		k.confirms(1)
		for _, m := range messages {
			k.publish(1, "", queue, persistent, m)
		}
		answers(t, k, uint64(len(messages)))
		k.bye()
	}
	publish(k, "lost", "1", "2")
	inSync(t, nodes[0], "lost", 2)
	stop(t, nodes[0]) // gives the queue a new epoch
	nodes[0] = w.open(t, "amqpd@1", dirs[0])
	inSync(t, nodes[0], "lost", 2)
	publish(dial(t, nodes[0]).guest(), "lost", "3")
	stop(t, nodes[1])
	stop(t, nodes[0])
	w.entries = w.entries[:known]
	for i := range nodes {
		nodes[i] = w.open(t, nodes[i].NodeName(), dirs[i])
	}
	inSync(t, nodes[0], lost, 2)
	publish(dial(t, nodes[0]).guest(), lost, "4")
	stop(t, nodes[0])
	k = dial(t, nodes[1]).guest()
	for _, want := range []string{"1", "2", "3", "4"} {
		if d, ok := k.get(1, lost, true); !ok || d.body != want {
			t.Errorf("got %q, want %q", d.body, want)
		}
	}
	k.bye()
}

// Queues that a node declares after force_boot are not confused with queues that the others declared
// without it. The others' messages for those go to recovery queues.
func TestRecoverUndefined_OfOthers(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	dirs := []string{t.TempDir(), t.TempDir()}
	nodes := []*Broker{w.open(t, "amqpd@1", dirs[0]), w.open(t, "amqpd@2", dirs[1])}
	mirrorAll(t, nodes[0])
	known := len(w.entries)
	stop(t, nodes[0])
	publish := func(b *Broker, queue string, messages ...string) {
		t.Helper()
		k := dial(t, b).guest()
		k.durable(1, queue, nil)
		k.confirms(1)
		for _, m := range messages {
			k.publish(1, "", queue, persistent, m)
		}
		answers(t, k, uint64(len(messages)))
		k.bye()
	}
	publish(nodes[1], "theirs", "1", "2", "3")
	theirs := meta.RecoveredName(nodes[1].vhost("/").queue("theirs").id)
	stop(t, nodes[1])
	w.entries, w.forced = w.entries[:known], 1
	nodes[0] = w.open(t, "amqpd@1", dirs[0])
	publish(nodes[0], "mine", "a", "b")
	nodes[1] = w.open(t, "amqpd@2", dirs[1])
	inSync(t, nodes[0], "mine", 2)
	stop(t, nodes[0])
	k := dial(t, nodes[1]).guest()
	for queue, messages := range map[string][]string{"mine": {"a", "b"}, theirs: {"1", "2", "3"}} {
		for _, want := range messages {
			if d, ok := k.get(1, queue, true); !ok || d.body != want {
				t.Errorf("got %q from %s, want %q", d.body, queue, want)
			}
		}
	}
	k.bye()
}

// A running node does not delete what a force-booted node never knew. It stops, and recovers the messages at its
// next start. A node that stores none of them goes on, and so does one that has only missed a deletion.
func TestRecoverUndefined_WhileRunning(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	dirs := []string{t.TempDir(), t.TempDir(), t.TempDir()}
	nodes := []*Broker{w.open(t, "amqpd@1", dirs[0]), w.open(t, "amqpd@2", dirs[1]), w.open(t, "amqpd@3", dirs[2])}
	snapshotOf := func(b *Broker) []byte {
		var snapshot bytes.Buffer
		if err := defs.WriteSnapshot(&snapshot, b.state.View()); err != nil {
			t.Fatal(err)
		}
		return snapshot.Bytes()
	}
	var fatal error
	restore := func(b *Broker, snapshot []byte) error {
		fatal, b.initial.Fatal = nil, func(err error) { fatal = err }
		return b.cluster.(*testNode).config.Machine.Restore(bytes.NewReader(snapshot))
	}
	known, forced := len(w.entries), snapshotOf(nodes[0])
	k := dial(t, nodes[1]).guest()
	k.durable(1, "theirs", nil)
	k.confirms(1)
	k.publish(1, "", "theirs", persistent, "1")
	answers(t, k, 1)
	k.bye()
	theirs := meta.RecoveredName(nodes[1].vhost("/").queue("theirs").id)
	w.leave(nodes[2])
	if err := restore(nodes[2], forced); err != nil || nodes[2].vhost("/").queue("theirs") != nil {
		t.Errorf("a node without the messages has not followed: %v", err)
	}
	if err := restore(nodes[1], forced); !errors.Is(err, errUndefined) || fatal != err || nodes[1].vhost("/").queue("theirs") == nil {
		t.Fatalf("the node with the messages goes on: %v, %v", err, fatal)
	}
	for _, b := range nodes {
		stop(t, b)
	}
	w.entries, w.forced = w.entries[:known], 1
	nodes = []*Broker{w.open(t, "amqpd@1", dirs[0]), w.open(t, "amqpd@2", dirs[1])}
	k = dial(t, nodes[1]).guest()
	if d, _ := k.get(1, theirs, true); d.body != "1" {
		t.Errorf("got %q from %s", d.body, theirs)
	}
	k.bye()

	w.leave(nodes[1])
	if err := nodes[0].Apply(meta.DeleteQueue{Vhost: "/", Name: theirs}); err != nil {
		t.Fatal(err)
	}
	if w.catchUp(t, nodes[1], nodes[0]); nodes[1].vhost("/").queue(theirs) != nil {
		t.Error("a deleted queue is left")
	}
}
