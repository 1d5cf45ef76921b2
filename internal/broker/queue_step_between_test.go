package broker

import (
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/amqp"
	"amqpd/mirror"
	"amqpd/queue"
)

// A handover waits for a purge. The next leader would have to repeat it, and remove newer messages too.
func TestSteps_HandoverDoesNotRepeatAPurge(t *testing.T) {
	t.Parallel()
	nodes := filledQueue(t, 6*queue.StepEntries(), nil)
	b := nodes[0]
	q, purger, k := b.queue("/", "q"), dial(t, b).guest(), dial(t, b).guest()
	next, _ := b.state.View().Node(nodes[1].node.ID())
	purger.send(1, &amqp.QueuePurge{Queue: "q"})
	for begun := false; !begun; runtime.Gosched() {
		b.mirrors.Leader(q.id, func(now int64, l *mirror.Leader, fx *mirror.Effects) {
			begun = q.core.Ready() == 0
			if begun {
				l.Move(now, next.Number, fx)
			}
		})
	}
	k.confirms(1)
	k.publish(1, "", "q", persistent, "new")
	want[amqp.BasicAck](k, 1)
	want[amqp.QueuePurgeOk](purger, 1)
	handOver(t, b, nodes[1], "q")
	got := drainBodies(k, "q")
	if !slices.Equal(got, []string{"new"}) {
		t.Errorf("the queue has %d messages, want the new one", len(got))
	}
}

func TestSteps_QueueDoesNotExpireUnderAWaitingClient(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		k.guest().durable(1, "source", amqp.Table{{Key: "x-expires", Value: amqp.Long(60_000)}})
		for range 8 * queue.StepEntries() {
			k.publish(1, "", "source", &amqp.PropertyList{Expiration: "59999"}, "")
		}
		k.publish(1, "", "source", nil, "stays")
		sourceDepth(k)
		time.Sleep(59_999 * time.Millisecond)
		synctest.Wait()
		sourceDepth(k)
		time.Sleep(time.Second)
		if b.queue("/", "source") == nil || sourceDepth(k) != 1 {
			t.Error("the queue has expired although it was declared in time")
		}
	})
}

func TestSteps_RestartInAPurgeBringsNothingBack(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		fillSource(k, nil)
		k.bye()
		q, w := b.queue("/", "source"), b.acquire()
		q.mu.Lock()
		q.armed = 1 // so that no further step is scheduled
		q.core.Purge(w.now, &w.fx)
		w.perform(q)
		q.mu.Unlock()
		b.release(w)
		stop(t, b)
		_, k = reopen(t, b)
		n := sourceDepth(k)
		if n != 0 {
			t.Errorf("%d purged messages are back", n)
		}
	})
}

// The rejects of a commit become dead letters together, and are sent a window at a time.
func TestSteps_CommitRejectsInSteps(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	k := pipe(t, b)
	n := fillSource(k, lettersToWork)
	takeNumbered(k, "source", n, false)
	call[amqp.TxSelectOk](k, 1, &amqp.TxSelect{})
	k.send(1, &amqp.BasicAck{DeliveryTag: uint64(n)})
	k.send(1, &amqp.BasicNack{DeliveryTag: uint64(n - 1), Multiple: true})
	q, target := b.queue("/", "source"), b.queue("/", "work")
	target.mu.Lock() // holds up the first dead letter
	k.send(1, &amqp.TxCommit{})
	sending, held := 0, 0
	eventually(t, "some are being sent", func() bool {
		q.mu.Lock()
		defer q.mu.Unlock()
		sending, held = q.core.Letters(), q.core.Unacked()
		return sending > 0
	})
	target.mu.Unlock()
	if sending > queue.StepEntries() || held > 0 {
		t.Errorf("%d messages are being sent, and %d are not rejected", sending, held)
	}
	want[amqp.TxCommitOk](k, 1)
	takeNumbered(k, "work", n-1, true)
	if q.outlastsDelete(b.clock()) {
		t.Error("the queue still counts dead letters")
	}
}
