package broker

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/amqp"
	"amqpd/internal/plumbing/disk"
	"amqpd/store"
)

func TestCommitGroup_BlocksOthersOnlyFromItsFirstRecord(t *testing.T) {
	t.Parallel()
	s := open(t, Options{}).store
	group := &commitGroup{store: s}
	group.Update(1, nil, nil)
	if group.group != nil {
		t.Fatal("the group has begun without a record")
	}
	before := s.End()
	pos := group.PutDurable(nil, nil, []byte("body"))
	if group.group == nil || group.end() <= before {
		t.Error("the record is not in the group")
	}
	s.ReleaseAll([]store.Pos{pos})
}

// A commit of several segments leaves little ahead of another publisher, and a power cut at any sync leaves all of it or nothing.
func TestLargeCommit_TakesTurnsAndStaysAtomic(t *testing.T) {
	t.Parallel()
	const outputs, segment = 80, 1 << 20
	body := func(i int) string { return fmt.Sprintf("%050000d", i) }
	fs := disk.NewMemoryFS()
	var mu sync.Mutex
	var images []*disk.MemoryFS // nil until the commit
	cutPower := func(begin bool) {
		mu.Lock()
		defer mu.Unlock()
		if begin || images != nil {
			images = append(images, fs.Crash(func(int) int { return 0 }))
		}
	}
	var slow stalled
	before := func(op disk.Op) error {
		if op.Kind == disk.OpSync {
			cutPower(false)
		}
		return slow.before(op)
	}
	timed(t, Options{SegmentSize: segment, FS: &disk.FaultyFS{FS: fs, Before: before}}, func(t *testing.T, b *Broker, k *client) {
		transacted(t, k.guest(), 1)
		k.get(1, "q", false)
		k.send(1, &amqp.BasicAck{DeliveryTag: 1})
		for i := range outputs {
			k.publish(1, "", "q", persistent, body(i))
		}
		k.durable(1, "synced", nil)
		time.Sleep(time.Second)
		cutPower(true)
		release := slow.stall()
		k.send(1, &amqp.TxCommit{})
		synctest.Wait()
		unsynced := b.store.End() - b.store.Durable()
		if unsynced == 0 || unsynced > store.LSN(segment) {
			t.Errorf("the commit has put %d bytes ahead of other publishers", unsynced)
		}
		release()
		want[amqp.TxCommitOk](k, 1)
		cutPower(false)
		k.bye()
		stop(t, b)

		for i, image := range images {
			after := open(t, Options{DataDir: b.initial.DataDir, SegmentSize: segment, FS: image})
			k = pipe(t, after).guest()
			var got []string
			for d, more := k.get(1, "q", true); more; d, more = k.get(1, "q", true) {
				got = append(got, d.body)
			}
			committed := len(got) == outputs && got[0] == body(0) && got[outputs-1] == body(outputs-1)
			untouched := len(got) == 1 && got[0] == "m" && i < len(images)-1
			if !committed && !untouched {
				t.Errorf("power cut %d of %d leaves %d messages", i+1, len(images), len(got))
			}
			k.bye()
			stop(t, after)
		}
	})
}
