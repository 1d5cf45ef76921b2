package replication

import (
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"amqpd/internal/broker"
	"amqpd/internal/plumbing/disk"
	"amqpd/store"
	"amqpd/test/node/memcluster"

	amqp "github.com/rabbitmq/amqp091-go"
)

// pacedDisk returns a disk whose log takes so many bytes a second.
func pacedDisk(rate time.Duration) disk.FS {
	var dirty atomic.Int64
	return &disk.FaultyFS{FS: disk.SystemFS{}, Before: func(op disk.Op) error {
		switch {
		case filepath.Ext(op.Name) != ".log":
		case op.Kind == disk.OpWrite:
			dirty.Add(int64(op.Len))
		case op.Kind == disk.OpSync:
			time.Sleep(time.Millisecond + time.Duration(dirty.Swap(0))*time.Second/rate)
		}
		return nil
	}}
}

// The bulk is a second's work for the slowest disk. All times are simulated.
func TestConfirmBesideBulk(t *testing.T) {
	const slow, size, count = 25_000_000, 100_000, 250
	for name, c := range map[string]struct {
		kind         string
		via          int
		leader, want time.Duration // the first node's rate; the median wait
	}{
		"local":           {"classic", 0, slow, 100 * time.Millisecond},
		"forwarded":       {"classic", 1, slow, 100 * time.Millisecond},
		"replicated":      {"quorum", 0, slow, 120 * time.Millisecond},
		"slower replicas": {"quorum", 0, 4 * slow, 150 * time.Millisecond},
	} {
		disks := func(i int, o *broker.Options) {
			o.Sync, o.FS = store.SyncAlways, pacedDisk([]time.Duration{c.leader, slow, slow}[i])
		}
		t.Run(name, func(t *testing.T) {
			memcluster.RunWith(t, 3, disks, func(w *memcluster.Cluster) {
				home, small, bulk := w.Dial(0), w.Dial(c.via), w.Dial(c.via)
				publish := func(ch *amqp.Channel, queue string, size int) *amqp.DeferredConfirmation {
					confirm, err := ch.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{DeliveryMode: 2, Body: make([]byte, size)})
					w.Must(err)
					return confirm
				}
				for queue, ch := range map[string]*amqp.Channel{"small": small, "bulk": bulk} {
					_, err := home.QueueDeclare(queue, true, false, false, false, amqp.Table{"x-queue-type": c.kind})
					w.Must(err)
					w.Must(ch.Confirm(false))
					publish(ch, queue, 100).Wait()
				}
				w.Pass(3 * time.Second)
				var done atomic.Bool
				began := time.Now()
				go func() {
					defer done.Store(true)
					for range count - 1 {
						publish(bulk, "bulk", size)
					}
					publish(bulk, "bulk", size).Wait()
				}()
				var waits []time.Duration
				for !done.Load() {
					w.Pass(7 * time.Millisecond)
					sent := time.Now()
					if !publish(small, "small", 100).Wait() {
						t.Error("nacked")
					}
					waits = append(waits, time.Since(sent))
				}
				slices.Sort(waits)
				if took := time.Since(began); waits[len(waits)/2] > c.want || len(waits) < 6 || took > 1300*time.Millisecond {
					t.Errorf("the bulk took %v, and confirms %v", took, waits)
				}
			})
		})
	}
}
