package broker

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/internal/protocol"
	"amqpd/queue"
)

// owing is a cluster whose first node has the queue "source". That has three dead letters for "work" on the third node,
// which is stopped.
type owing struct {
	*testCluster
	t             *testing.T
	leader, other *Broker
	target        *Broker
	source        *localQueue
}

func newOwing(t *testing.T, source amqp.QueueDeclare, mirrored bool) *owing {
	w := new(testCluster)
	nodes := w.settle(t, 3)
	o := &owing{testCluster: w, t: t, leader: nodes[0], other: nodes[1], target: nodes[2]}
	declareOn(t, o.target, "work")
	stop(t, o.target)
	k := dial(t, o.leader).guest()
	source.Queue, source.Arguments = "source", append(source.Arguments, lettersToWork...)
	call[amqp.QueueDeclareOk](k, 1, &source)
	if mirrored {
		putPolicy(t, o.leader, "^source$", policy.Definition{"ha-mode": "all"})
		inSync(t, o.leader, "source", 2)
	}
	die(k, 0, 3)
	k.bye()
	o.source = o.leader.queue("/", "source")
	return o
}

// delete deletes the source as a client.
func (o *owing) delete() {
	k := dial(o.t, o.leader).guest()
	call[amqp.QueueDeleteOk](k, 1, &amqp.QueueDelete{Queue: "source"})
	k.bye()
}

// lettersArrive waits for the end of the source, starts the target, and expects exactly the dead letters there.
func (o *owing) lettersArrive() {
	o.t.Helper()
	eventually(o.t, "the source has ended", func() bool {
		q, exists := o.other.state.View().QueueByID(o.source.id)
		return !exists || q.Retired()
	})
	b := o.open(o.t, o.target.initial.NodeName, o.target.initial.DataDir)
	eventually(o.t, "nothing waits", func() bool {
		return retiredName(b) == "" && (o.leader.isStopping() || o.leader.DeadLettersWaiting() == 0)
	})
	k := dial(o.t, b).guest()
	k.wantGets("work", "0", "1", "2")
	k.bye()
}

func TestEnd_OfAnOrphan(t *testing.T) {
	t.Parallel()
	o := newOwing(t, amqp.QueueDeclare{Durable: true}, false)
	host, stale := jobHost{o.leader}, o.leader.state.View()
	put(t, o.other, meta.PutParameter{Parameter: meta.Parameter{Vhost: "/", Component: "shovel", Name: "again", Value: []byte("{}")}})
	host.DeleteOrphans(stale, []LinkOrphan{{ID: o.source.id}})
	done := make(chan struct{})
	o.leader.workers.deletions.Add(func(*batch) { close(done) })
	<-done
	if o.source.removed.Load() {
		t.Fatal("the backlog of a shovel that is defined again has ended")
	}
	host.DeleteOrphans(o.leader.state.View(), []LinkOrphan{{ID: o.source.id}})
	o.lettersArrive()
}

func TestEnd_OfASharedQueue(t *testing.T) {
	t.Parallel()
	o := newOwing(t, amqp.QueueDeclare{Durable: true}, false)
	host, stale := expiryHost{o.leader}, o.leader.state.View()
	put(t, o.other, meta.Bind{Binding: meta.Binding{Vhost: "/", Source: "amq.topic", DestinationType: "queue", Destination: "source"}})
	host.DeleteIfUnused(stale, []uint64{o.source.id})
	if o.source.removed.Load() {
		t.Fatal("a queue with a new member has ended")
	}
	host.DeleteIfUnused(o.leader.state.View(), []uint64{o.source.id})
	o.lettersArrive()
}

func TestEnd_OfASession(t *testing.T) {
	t.Parallel()
	for _, leaderDown := range []bool{false, true} {
		o := newOwing(t, amqp.QueueDeclare{Durable: true}, false)
		if leaderDown {
			stop(t, o.leader)
		}
		connectIDClient(t, o.other, "d").do(func(s protocol.Sessions) error { return s.Discard("source") })
		if leaderDown {
			o.open(t, o.leader.initial.NodeName, o.leader.initial.DataDir)
		}
		o.lettersArrive()
	}
}

func TestEnd_OfAChangedSubscription(t *testing.T) {
	t.Parallel()
	o := newOwing(t, amqp.QueueDeclare{Durable: true, Arguments: fields(protocol.TopicArgument, "old")}, false)
	k := dial(t, o.leader).guest()
	k.publish(1, "", "source", persistent, "not owed")
	k.bye()
	s := &protocol.TopicSubscription{
		Exchange: "amq.topic", Key: "new",
		Queue: amqp.QueueDeclare{Queue: "source", Durable: true, Arguments: fields(protocol.TopicArgument, "new")},
	}
	err := agentOf(t, o.leader, "guest").withChannel(func(ch *channel) error { return topicSubscriber{ch, s}.define(false) })
	if err != nil {
		t.Fatal(err)
	}
	o.lettersArrive()
	awaitDropped(t, o.leader, "subscription_changed", 1)
}

// A process that the cluster has taken for gone still delivers the dead letters of its non-durable queues.
func TestEnd_WithASilentNode(t *testing.T) {
	t.Parallel()
	o := newOwing(t, amqp.QueueDeclare{}, false)
	k := dial(t, o.leader).guest()
	k.publish(1, "", "source", persistent, "not owed")
	k.bye()
	resume, expire := o.suspend(t, o.leader, o.other)
	expire()
	resume()
	awaitDropped(t, o.leader, "node_expired", 1)
	o.lettersArrive()
}

// The next leader of an auto-delete queue knows from their notes which messages were rejected.
func TestEnd_AfterAFailover(t *testing.T) {
	t.Parallel()
	o := newOwing(t, amqp.QueueDeclare{Durable: true, AutoDelete: true}, true)
	o.other.noteConsumed([]uint64{o.source.id})
	stop(t, o.leader)
	o.lettersArrive()
}

// A queue that expires after a restart sends the messages that were rejected, and none that was only delivered.
func TestEnd_ByExpiryAfterARestart(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		k.guest().durable(1, "source", append(fields("x-queue-type", "quorum", "x-expires", 5000, "x-message-ttl", 600_000,
			"x-dead-letter-strategy", "at-least-once", "x-overflow", "reject-publish"), lettersToWork...))
		k.publish(1, "", "source", persistent, "held")
		k.get(1, "source", false)
		die(k, 0, 3)
		for range 2 { // the second finds it retired
			k.bye()
			stop(t, b)
			b, k = reopen(t, b)
			elapse(time.Minute)
		}
		k.durable(1, "work", nil)
		elapse(time.Minute)
		k.wantGets("work", "0", "1", "2")
		if retiredName(b) != "" {
			t.Error("the retired queue stays")
		}
	})
}

// A node stops between the retirement of a queue and the drop of the messages that it does not owe.
func TestRetire_RestartSendsOnlyWhatIsOwed(t *testing.T) {
	t.Parallel()
	o := newOwing(t, amqp.QueueDeclare{Durable: true}, false)
	k := dial(t, o.leader).guest()
	for i := range queue.StepEntries() + 100 {
		k.publish(1, "", "source", persistent, fmt.Sprint("not owed ", i))
	}
	k.bye()
	end, err := o.source.beginDelete(condition{}, o.leader.clock())
	if err != nil {
		t.Fatal(err)
	}
	o.leave(o.leader)
	o.reach(o.leader, false)
	put(t, o.other, meta.EndQueues{Ends: []meta.QueueEnd{end}})
	stop(t, o.leader)
	b := o.open(t, o.leader.initial.NodeName, o.leader.initial.DataDir)
	o.lettersArrive()
	awaitDropped(t, b, "retired", uint64(queue.StepEntries()+100))
}

func TestRetire_ThroughDrainAndRemoval(t *testing.T) {
	t.Parallel()
	for _, mirrored := range []bool{true, false} {
		o := newOwing(t, amqp.QueueDeclare{Durable: true}, mirrored)
		o.delete()
		name := o.leader.initial.NodeName
		if !mirrored {
			stop(t, o.leader)
			err := o.other.Forget(t.Context(), nodeActor, name, false)
			if !errors.Is(err, meta.ErrInUse) {
				t.Fatalf("removing the node with the only replica: %v", err)
			}
			o.leader = o.open(t, name, o.leader.initial.DataDir)
		}
		put(t, o.other, meta.DrainNode{ID: o.leader.node.ID(), Draining: true, Leaving: !mirrored})
		eventually(t, "the retired queue has moved", func() bool { return o.other.ledQueue(o.source.id) != nil })
		stop(t, o.leader)
		err := o.other.Forget(t.Context(), nodeActor, name, false)
		if err != nil {
			t.Fatal(err)
		}
		o.lettersArrive()
	}
}

// A restored retired queue has the policy of its former name, delivers its dead letters, and ends.
func TestRetire_ThroughABackup(t *testing.T) {
	t.Parallel()
	var s saved
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		putPolicy(t, b, "^source$", policy.Definition{"dead-letter-exchange": "", "dead-letter-routing-key": "work"})
		k.guest().durable(1, "source", fields("x-queue-type", "quorum", "x-expires", 5000,
			"x-dead-letter-strategy", "at-least-once", "x-overflow", "reject-publish"))
		die(k, 0, 3)
		k.publish(1, "", "source", persistent, "not owed")
		elapse(time.Minute)
		s = backUp(t, b)
	})
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		k.guest().durable(1, "work", nil)
		put(t, b, meta.RecordRestoring(true))
		saved{Reader: s.Reader}.restore(t, b) // only the definitions
		elapse(time.Minute)
		if retiredName(b) == "" {
			t.Fatal("no retired queue waits for its messages")
		}
		s.restore(t, b)
		put(t, b, meta.RecordRestoring(false))
		elapse(time.Minute)
		k.wantGets("work", "0", "1", "2")
		if b.state.View().QueueCount("/") != 1 {
			t.Error("the retired queue stays")
		}
	})
}

// An auto-delete delayed exchange keeps its messages for the next binding, and ends once it has neither.
func TestEnd_OfADelayedExchange(t *testing.T) {
	t.Parallel()
	for _, o := range []Options{{}, {Join: joinOwnTown}} {
		timed(t, o, func(t *testing.T, b *Broker, k *client) {
			bind := func() {
				call[amqp.ExchangeDeclareOk](k, 1, &amqp.ExchangeDeclare{
					Exchange: "later", Type: "x-delayed-message", Durable: true, AutoDelete: true, Arguments: fields("x-delayed-type", "fanout"),
				})
				call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "q", Exchange: "later"})
			}
			unbind := func(wait time.Duration, stays bool) {
				t.Helper()
				call[amqp.QueueUnbindOk](k, 1, &amqp.QueueUnbind{Queue: "q", Exchange: "later"})
				elapse(wait)
				_, exists := b.state.View().Exchange("/", "later")
				if exists != stays {
					t.Fatalf("the exchange exists: %t", exists)
				}
			}
			k.guest().durable(1, "q", nil)
			bind()
			k.publish(1, "later", "", delay(30_000), "kept")
			unbind(10*time.Second, true)
			bind()
			elapse(time.Minute)
			k.wantGets("q", "kept")
			unbind(0, false)
			bind()
			k.publish(1, "later", "", delay(30_000), "unroutable")
			unbind(time.Minute, false)
			awaitDropped(t, b, "unroutable", 1)
		})
	}
}
