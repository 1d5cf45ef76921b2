package broker

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/amqp"
	"amqpd/cluster/meta"
	"amqpd/policy"
	"amqpd/queue"
)

// holdLetters makes the queue owe all its further dead letters. A negative sign undoes that.
func holdLetters(q *localQueue, sign int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.core.CountUnderway(sign*queue.StepEntries(), 0)
	q.sendOwedSoon()
}

// policyOf returns the command for a policy of one queue, which dead-letters to "work" if toWork is set.
func policyOf(name string, toWork bool, d policy.Definition) meta.PutPolicy {
	if toWork {
		d["dead-letter-exchange"], d["dead-letter-routing-key"] = "", "work"
	}
	return meta.PutPolicy{Policy: meta.Policy{Vhost: "/", Name: "own", Pattern: "^" + name + "$", ApplyTo: "queues", Priority: 9, Definition: d}}
}

// After a restart the removed exchange gets what the queue has inherited, and then nothing more.
func TestMark_LastsAsLongAsInheritedMessages(t *testing.T) {
	t.Parallel()
	for _, restarts := range []bool{true, false} {
		timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
			publish := func(from, to int) {
				for i := from; i < to; i++ {
					k.publish(1, "", "source", persistent, fmt.Sprint(i))
				}
				sourceDepth(k)
				time.Sleep(time.Minute)
			}
			k.guest().durable(1, "source", nil)
			k.durable(1, "work", nil)
			publish(0, 10)
			holdLetters(b.queue("/", "source"), 1)
			put(t, b, policyOf("source", true, policy.Definition{"max-length": int64(2)}))
			synctest.Wait()
			put(t, b, policyOf("source", false, policy.Definition{"max-length": int64(2)}))
			want := 8
			if restarts {
				k.bye()
				stop(t, b)
				b, k = reopen(t, b)
				want = 10
			} else {
				holdLetters(b.queue("/", "source"), -1)
			}
			time.Sleep(time.Minute)
			publish(10, 12)
			publish(12, 20)
			takeNumbered(k, "work", want, true)
			args := b.queue("/", "source").def.Load().Arguments
			_, marked := args.Get(meta.OwedExchangeArgument)
			if marked {
				t.Errorf("restarts %t: the queue still has the arguments %v", restarts, args)
			}
		})
	}
}

func TestMark_FollowsItsRemovalAtOnce(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		put(t, b, policyOf("source", true, policy.Definition{"message-ttl": int64(1)}))
		k.guest().durable(1, "source", nil)
		k.durable(1, "work", nil)
		q := b.queue("/", "source")
		for round := range 2 {
			holdLetters(q, 1)
			k.publish(1, "", "source", persistent, "m")
			time.Sleep(time.Second)
			if !q.def.Load().OwedTo().Set {
				t.Fatalf("backlog %d has no mark", round+1)
			}
			holdLetters(q, -1)
			for q.def.Load().OwedTo().Set {
				time.Sleep(100 * time.Millisecond)
			}
		}
	})
}

func TestMark_KeepsExpiredMessagesThroughARestart(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		put(t, b, policyOf("source", true, policy.Definition{"message-ttl": int64(1000)}))
		n := fillSource(k, nil)
		holdLetters(b.queue("/", "source"), 1)
		time.Sleep(2 * time.Second)
		put(t, b, policyOf("source", false, policy.Definition{"message-ttl": int64(1000)}))
		k.bye()
		stop(t, b)
		_, k = reopen(t, b)
		time.Sleep(time.Minute)
		takeNumbered(k, "work", n, true)
	})
}

func TestMark_ReachesTheNextLeader(t *testing.T) {
	t.Parallel()
	nodes := filledQueue(t, 100, nil)
	b, k := nodes[0], dial(t, nodes[2]).guest()
	k.durable(1, "work", nil)
	holdLetters(b.queue("/", "q"), 1)
	put(t, b, policyOf("q", true, policy.Definition{"ha-mode": "all", "max-length": int64(10)}))
	eventually(t, "the queue is marked", func() bool { return b.queue("/", "q").def.Load().OwedTo().Set })
	put(t, b, policyOf("q", false, policy.Definition{"ha-mode": "all", "max-length": int64(10)}))
	handOver(t, b, nodes[1], "q")
	eventually(t, "the dead letters arrive", func() bool {
		return call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: "work", Passive: true}).MessageCount == 90
	})
	takeNumbered(k, "work", 90, true)
}

// The leader fails before its mark is committed, and the exchange is removed before it is back.
func TestMark_IsSetForALeaderThatIsDown(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	nodes := w.settle(t, 3)
	k := dial(t, nodes[0]).guest()
	k.durable(1, "source", nil)
	k.durable(1, "work", nil)
	for i := range 10 {
		k.publish(1, "", "source", persistent, fmt.Sprint(i))
	}
	sourceDepth(k)
	k.bye()
	q := nodes[0].queue("/", "source")
	q.mu.Lock()
	q.markWatched = true // as if its mark were under way
	q.mu.Unlock()
	holdLetters(q, 1)
	put(t, nodes[0], policyOf("source", true, policy.Definition{"max-length": int64(2)}))
	stop(t, nodes[0])
	put(t, nodes[1], policyOf("source", false, policy.Definition{"max-length": int64(2)}))
	k = dial(t, w.open(t, nodes[0].NodeName(), nodes[0].initial.DataDir)).guest()
	k.publish(1, "", "source", persistent, "10") // which applies the limit again
	eventually(t, "the dead letters arrive", func() bool {
		return call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: "work", Passive: true}).MessageCount == 9
	})
	takeNumbered(k, "work", 9, true)
}

func TestMark_ReplacesTheArgumentsOfALeaderThatIsDown(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 3)
	k := dial(t, nodes[0]).guest()
	k.durable(1, "source", fields("x-dead-letter-exchange", "amq.fanout"))
	k.bye()
	stop(t, nodes[0])
	err := operator(t, nodes[1]).SetQueueArguments("source", nil, []string{"x-dead-letter-exchange"})
	d, _ := nodes[1].state.View().Queue("/", "source")
	if err != nil || d.OwedTo().Exchange != "amq.fanout" || len(d.DeclaredArguments()) > 0 {
		t.Errorf("the arguments are %v: %v", d.Arguments, err)
	}
}

func TestMark_IsLeftToALeaderThatAnswers(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	b := nodes[1]
	dial(t, nodes[0]).guest().durable(1, "source", nil)
	put(t, b, policyOf("source", true, policy.Definition{}))
	after := b.state.View().After(meta.DeletePolicy{Vhost: "/", Name: "own"})
	for _, answers := range []bool{true, false} {
		probe := leaderProbe{node: b.node, serving: map[string]bool{nodes[0].node.ID(): answers}}
		marks := b.vhost("/").missingMarks(after, probe)
		if answers != (len(marks) == 0) {
			t.Errorf("the leader answers: %t; the marks are %v", answers, marks)
		}
	}
}

// A client that sets the mark itself would publish to its exchange.
func TestMark_NeedsPermissionForItsExchange(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		put(t, b, meta.PutPermission{Permission: meta.Permission{User: "guest", Vhost: "/", Configure: ".*", Write: "^q$", Read: ".*"}})
		k.guest().send(1, &amqp.QueueDeclare{Queue: "q", Durable: true, Arguments: fields(meta.OwedExchangeArgument, "amq.fanout")})
		refusal := want[amqp.ChannelClose](k, 1)
		if refusal.ReplyCode != 403 {
			t.Errorf("the declare fails with %+v", refusal)
		}
	})
}

// Whoever may configure a queue needs no permission for the exchange of its policy, whether or not it is marked.
func TestMark_DoesNotBlockAChangeOfArguments(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		k.guest().durable(1, "source", nil)
		k.publish(1, "", "source", persistent, "0")
		sourceDepth(k)
		holdLetters(b.queue("/", "source"), 1)
		put(t, b, policyOf("source", true, policy.Definition{"max-length": int64(0)}))
		synctest.Wait()
		put(t, b, meta.PutPermission{Permission: meta.Permission{User: "guest", Vhost: "/", Configure: ".*", Write: "^source$", Read: ".*"}})
		err := operator(t, b).SetQueueArguments("source", fields("x-message-ttl", 1000), nil)
		marked := b.queue("/", "source").def.Load().OwedTo().Set
		if err != nil || !marked {
			t.Errorf("marked %t: %v", marked, err)
		}
	})
}

// An import or a federation link may copy a mark to a queue that would never get one itself.
func TestMark_LeavesATransientQueue(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		k.guest().durable(1, "work", nil)
		put(t, b, markedSource(b, false))
		time.Sleep(time.Minute)
		put(t, b, policyOf("source", false, policy.Definition{"max-length": int64(0)}))
		k.publish(1, "", "source", persistent, "0")
		sourceDepth(k)
		takeNumbered(k, "work", 0, true)
	})
}

// markedSource returns the command with which an import creates a queue that is marked for "work".
func markedSource(b *Broker, durable bool) meta.PutQueue {
	q := meta.Queue{Vhost: "/", Name: "source", Kind: "classic", Durable: durable, Home: b.store.Node()}
	q.Arguments = q.SetOwedTo(meta.OwedTo{Set: true, HasKey: true, Key: "work"}).Changed()
	return meta.PutQueue{Queue: q}
}

// The messages of a backup are inherited too, although their numbers are new. Their limit may outlast the restore.
func TestMark_LastsAsLongAsRestoredMessages(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		k.guest().durable(1, "work", nil)
		put(t, b, meta.RecordRestoring(true))
		put(t, b, markedSource(b, true))
		synctest.Wait()
		for i := range 10 {
			k.publish(1, "", "source", persistent, fmt.Sprint(i))
		}
		sourceDepth(k)
		put(t, b, meta.RecordRestoring(false))
		time.Sleep(time.Minute)
		put(t, b, policyOf("source", false, policy.Definition{"max-length": int64(0)}))
		time.Sleep(time.Minute)
		k.publish(1, "", "source", persistent, "later")
		sourceDepth(k)
		takeNumbered(k, "work", 10, true)
	})
}

// A node that ends a queue without its leader must retire it for the mark, even if it has led the queue itself.
func TestMark_CountsOnAFormerLeader(t *testing.T) {
	t.Parallel()
	nodes := filledQueue(t, 100, nil)
	b := nodes[0]
	holdLetters(b.queue("/", "q"), 1)
	put(t, b, policyOf("q", true, policy.Definition{"ha-mode": "all", "max-length": int64(10)}))
	eventually(t, "the queue is marked", func() bool { return b.queue("/", "q").def.Load().OwedTo().Set })
	put(t, b, policyOf("q", false, policy.Definition{"ha-mode": "all"}))
	handOver(t, b, nodes[1], "q")
	r := b.vhost("/").queue("q")
	eventually(t, "the leader is deposed", func() bool { return r.here() == nil })
	if !r.mayOwe() {
		t.Errorf("the former leader would delete the queue with the arguments %v", r.def.Load().Arguments)
	}
}
