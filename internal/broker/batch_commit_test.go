package broker

import (
	"strconv"
	"sync"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/plumbing/disk"
	"amqpd/queue"
	"amqpd/store"
)

// stallDelivery makes the consumers of "q" take nothing, and stops whoever offers them a message until resume.
func stallDelivery(b *Broker) (offered chan struct{}, resume func()) {
	offered = make(chan struct{})
	resumed := make(chan struct{})
	stall := sync.OnceValue(func() bool {
		close(offered)
		<-resumed
		return false
	})
	q := b.queue("/", "q")
	q.mu.Lock()
	defer q.mu.Unlock()
	for c := range q.core.EachConsumer {
		c.Gate = gateFunc(stall)
	}
	return offered, sync.OnceFunc(func() { close(resumed) })
}

// The commit is stopped at its last ack, which frees the next message of a group.
func TestCommit_ManyAcksBlockNoOtherQueueAndStayAtomic(t *testing.T) {
	t.Parallel()
	n := queue.StepEntries() + 2
	keyed := func(i int) *amqp.PropertyList {
		return withHeaders("x-deduplication-header", strconv.Itoa(i), "group", strconv.Itoa(min(i, n-1)))
	}
	fs := disk.NewMemoryFS()
	b := open(t, Options{FS: fs})
	k, other := dial(t, b).guest(), dial(t, b).guest()
	k.durable(1, "q", fields("x-message-deduplication", true, "x-cache-ttl", 3_600_000, "x-group-by", "group"))
	k.durable(1, "out", nil)
	other.durable(1, "other", nil)
	other.confirms(1)
	k.burst("q", interval(0, n+1), keyed)
	k.consume(1, "q", false)
	for range n {
		k.deliver(1)
	}
	offered, resume := stallDelivery(b)
	defer resume()
	call[amqp.TxSelectOk](k, 1, &amqp.TxSelect{})
	k.publish(1, "", "out", persistent, "output")
	k.send(1, &amqp.BasicAck{DeliveryTag: uint64(n), Multiple: true}, &amqp.TxCommit{})
	<-offered
	other.publish(1, "", "other", persistent, "m")
	answers(t, other, 1)
	during := fs.Crash(func(int) int { return 0 })
	resume()
	want[amqp.TxCommitOk](k, 1)
	after := fs.Crash(func(int) int { return 0 })
	k.bye()
	other.bye()
	stop(t, b)

	for commits, image := range []*disk.MemoryFS{during, after} {
		restarted := open(t, Options{DataDir: b.initial.DataDir, FS: image})
		k = dial(t, restarted).guest()
		k.burst("q", []int{0, n - 1}, keyed) // duplicates, either way
		wantReady(t, restarted, "q", n+1-commits*n)
		wantReady(t, restarted, "out", commits)
		k.bye()
		stop(t, restarted)
	}
}

// Whoever finds a record in a stream relies on Store.End to cover it.
func TestCommitGroup_DefersNoRecordOfAStream(t *testing.T) {
	t.Parallel()
	group := &commitGroup{store: open(t, Options{}).store, defers: true}
	defer group.end()
	gone := []store.Range{{From: 1, To: 1}}
	group.Update(1, nil, gone)
	group.Enqueue(2, []store.Entry{{Seq: 1, Pos: group.PutDurable(nil, nil, []byte("record")), Size: 6}})
	group.Update(3, nil, gone)
	if group.group == nil || len(group.deferred) > 0 {
		t.Errorf("%d records are deferred, and the group is %v", len(group.deferred), group.group)
	}
}
