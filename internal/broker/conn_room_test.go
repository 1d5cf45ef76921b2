package broker

import (
	"testing"
	"testing/synctest"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/sessions/retained"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/disk"
)

// A shortage takes away the room for a commit, until its result is called.
type shortage func(*testing.T, *Broker, *disk.MemoryFS) (end func())

const roomyDisk = 256 << 20

var shortages = map[string]shortage{
	"full disk": func(t *testing.T, b *Broker, fs *disk.MemoryFS) func() {
		synctest.Wait() // until the store has written what it has accepted
		fs.Limit(fs.Used())
		filler := pipe(t, b).guest()
		filler.durable(1, "filler", nil)
		synctest.Wait() // the store may find the disk full after the declare already, and Full must not change under a publish
		for !b.store.Full() {
			filler.publish(1, "", "filler", persistent, string(make([]byte, 50<<10)))
			time.Sleep(time.Second)
			b.store.CheckSpace()
			synctest.Wait() // for the result of the check, because a publish to a full disk would never be read
		}
		return func() { fs.Limit(roomyDisk) }
	},
	"too large for the disk": func(_ *testing.T, b *Broker, _ *disk.MemoryFS) func() { return b.store.Hold(1 << 30).Release },
	"quota": func(t *testing.T, b *Broker, _ *disk.MemoryFS) func() {
		limitStored(t, b, 0)
		return func() { limitStored(t, b, 1<<30) }
	},
}

func limitStored(t *testing.T, b *Broker, bytes int64) {
	put(t, b, meta.PutVhostLimit{Vhost: "/", Limit: meta.Limit{Name: meta.MaxStoredBytes, Value: bytes}})
	time.Sleep(10 * time.Second)
	synctest.Wait()
}

// skipTo reads methods up to the one with this ID.
func (k *client) skipTo(id amqp.MethodID) {
	for {
		_, m := k.method()
		if m.ID() == id {
			return
		}
	}
}

// Whatever a commit waits for, its connection's other channels go on, and the wait can be ended.
func TestRoom_CommitWaitsAloneAndNotForEver(t *testing.T) {
	t.Parallel()
	ends := map[string]func(*conn, *client){
		"room":   nil,
		"socket": func(_ *conn, k *client) { _ = k.nc.Close() },
		"client": func(_ *conn, k *client) {
			k.send(0, &amqp.ConnectionClose{})
			k.skipTo(amqp.MethodConnectionCloseOk)
		},
		"operator": func(c *conn, k *client) {
			forceClose([]*conn{c}, amqp.ConnectionForced("test"))
			k.skipTo(amqp.MethodConnectionClose)
		},
	}
	for cause, begin := range shortages {
		for name, end := range ends {
			t.Run(cause+"/"+name, func(t *testing.T) { waitingCommit(t, begin, end) })
		}
	}
}

func waitingCommit(t *testing.T, begin shortage, end func(*conn, *client)) {
	fs := disk.NewMemoryFS()
	fs.Limit(roomyDisk)
	timed(t, Options{SegmentSize: 1 << 20, FS: fs}, func(t *testing.T, b *Broker, k *client) {
		k.timeout = time.Minute
		k.guest()
		limitStored(t, b, 1<<30)
		transacted(t, k, 1)
		c := b.theOnly(t)
		k.durable(1, "out", nil)
		k.get(1, "q", false)
		k.send(1, &amqp.BasicAck{DeliveryTag: 1})
		k.publish(1, "", "out", persistent, "result")
		k.channel(2)
		makeRoom := begin(t, b, fs)
		k.send(1, &amqp.TxCommit{})
		want[amqp.ConnectionBlocked](k, 0)
		time.Sleep(time.Minute)
		call[amqp.BasicQosOk](k, 2, &amqp.BasicQos{})
		if end == nil {
			makeRoom()
			k.skipTo(amqp.MethodTxCommitOk)
		} else {
			defer makeRoom()
			end(c, k)
		}
		time.Sleep(time.Second)
		synctest.Wait()
		wantReady(t, b, "q", oneIf(end != nil))
		wantReady(t, b, "out", oneIf(end == nil))
	})
}

// A client that returns with a clean start publishes its delayed will, in a call that nothing could interrupt.
func TestRoom_WillDoesNotWaitForAFullDisk(t *testing.T) {
	t.Parallel()
	fs := disk.NewMemoryFS()
	fs.Limit(roomyDisk)
	timed(t, Options{SegmentSize: 1 << 20, FS: fs}, func(t *testing.T, b *Broker, k *client) {
		k.guest()
		defer shortages["full disk"](t, b, fs)()
		done := make(chan struct{})
		go func() {
			defer close(done)
			retainedHost{b: b}.Publish([]*retained.Will{{Retained: onTopic("will", "gone"), Vhost: b.vhost("/").identity()}})
		}()
		receive(t, done)
	})
}
