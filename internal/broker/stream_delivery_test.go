package broker

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"amqpd/amqp"
	"amqpd/internal/broker/queues/streamread"
	"amqpd/internal/message/amqp10"
	"amqpd/internal/plumbing/disk"
	"amqpd/internal/stream"
)

// writeTo appends to a stream without a client, and waits for the commit.
func writeTo(t *testing.T, b *Broker, name string, f func(w *stream.Writer)) {
	t.Helper()
	if !b.queue("/", name).commit(t.Context(), f) {
		t.Fatalf("%s did not commit", name)
	}
}

// entryOf returns a message as a client of the stream protocol publishes it.
func entryOf(p *amqp.PropertyList, body string) *stream.Entry {
	m := append(amqp10.AppendHead(nil, []byte{0, 0}, amqp.AppendHeaderPayload(nil, uint64(len(body)), p), len(body)), body...)
	return &stream.Entry{Data: append(binary.BigEndian.AppendUint32(nil, uint32(len(m))), m...), Messages: 1}
}

// superStream creates the super stream "s" with the partitions "s-0" and "s-1".
func superStream(t *testing.T, b *Broker, args ...any) {
	t.Helper()
	if err := agentOf(t, b, "guest").CreateSuperStream("s", []string{"0", "1"}, fields(args...)); err != nil {
		t.Fatal(err)
	}
}

func TestStream_ConvertedHeaderFitsTheConsumersFrame(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	dial(t, b).guest().stream("s")
	var sizes []int
	writeTo(t, b, "s", func(w *stream.Writer) {
		for size := 3500; size < 4200; size += 7 {
			w.Add(entryOf(&amqp.PropertyList{Headers: fields("h", strings.Repeat("x", size))}, "body"))
			sizes = append(sizes, size)
		}
	})
	for _, frameMax := range []int{4096, 8192} {
		k := dial(t, b)
		k.frame = uint32(frameMax)
		k.guest().readStream("s", 1000, argOffset, 0)
		for _, size := range sizes {
			want[amqp.BasicDeliver](k, 1)
			header, body := k.content()
			if len(header)+amqp.FrameOverhead > frameMax {
				t.Fatalf("a header of %d bytes with a frame_max of %d", len(header), frameMax)
			}
			whole := strings.Contains(string(header), "amqp-1.0") && strings.Contains(body, strings.Repeat("x", size))
			if converted := body == "body" && len(header) > size; !converted && (!whole || size < frameMax-500) {
				t.Fatalf("with a frame_max of %d, a value of %d bytes gave a header of %d and a body of %d", frameMax, size, len(header), len(body))
			}
		}
	}
}

// A member whose turn ends while it waits for the disk does not deliver what it has read.
func TestStream_SlowReadOutlastsATurn(t *testing.T) {
	t.Parallel()
	var slow atomic.Bool
	reading, done := make(chan struct{}), make(chan struct{})
	finish := sync.OnceFunc(func() { close(done) })
	defer finish()
	b := open(t, Options{FS: &disk.FaultyFS{FS: disk.SystemFS{}, Before: func(op disk.Op) error {
		if op.Kind == disk.OpRead && strings.HasSuffix(op.Name, ".seg") && slow.CompareAndSwap(true, false) {
			close(reading)
			<-done
		}
		return nil
	}}})
	superStream(t, b, "x-stream-max-segment-size-bytes", 1000)
	first, second := dial(t, b).guest(), dial(t, b).guest()
	second.appendTo("s-1", "a "+strings.Repeat("x", 2000))
	second.appendTo("s-1", "b")
	eventually(t, "the first messages are in a segment", func() bool { return b.streams.set.Load().Stats().TailBytes < 2000 })

	slow.Store(true)
	first.readStream("s", 1, argGroup, "g", argOffset, 0)
	<-reading
	second.readStream("s", 1, argGroup, "g")
	eventually(t, "the first member is recalled", func() bool {
		return slices.ContainsFunc(b.vhost("/").queue("s-1").stream.turns(), func(turn streamread.Turn) bool { return turn.Recalled })
	})
	finish()
	second.receives("0:a")
	first.channel(2) // nothing has arrived
}

// A partition in which the filter matches nothing for a long time does not hold up the other.
func TestStream_FilterStarvesNoPartition(t *testing.T) {
	t.Parallel()
	for long := range 2 {
		synctest.Test(t, func(t *testing.T) {
			b := open(t, Options{})
			superStream(t, b)
			add := func(partition, skipped int, body string) {
				writeTo(t, b, fmt.Sprint("s-", partition), func(w *stream.Writer) {
					e := entryOf(&amqp.PropertyList{}, body)
					for range skipped {
						w.Add(e)
						w.Split()
					}
					e.Filter, e.Filtered = []byte("red"), true
					w.Add(e)
				})
			}
			add(0, 0, "a")
			k := pipe(t, b).guest().readStream("s", 1, argGroup, "g", argOffset, 0, argFilter, "red")
			tag := k.receives("0:a")
			add(long, 8000, "far") // a cursor skips about a thousand chunks at a time
			add(1-long, 2000, "near")
			synctest.Wait()
			k.ackAll(tag)
			if d := k.deliver(1); d.body != "near" {
				t.Errorf("got %q first", d.body)
			}
			k.bye()
		})
	}
}

// An alarm blocks a stream's publishers, but its consumers go on, and their offsets are stored.
func TestStream_AlarmBlocksPublishersOnly(t *testing.T) {
	t.Parallel()
	for _, alarm := range []Alarm{AlarmMemory, AlarmDisk} {
		b := open(t, Options{})
		dial(t, b).guest().stream("s").appendTo("s", "a b")
		b.SetAlarm(alarm, true)
		publisher := dial(t, b).guest()
		publisher.confirms(1)
		publisher.publish(1, "", "s", nil, "c")
		want[amqp.ConnectionBlocked](publisher, 0)
		k := dial(t, b).guest().readStream("s", 9, argGroup, "g", argOffset, 0)
		k.ackAll(k.receives("0:a 1:b"))
		if storedOffset(t, b, "s", "g", 1); logOf(b, "s").Stats().EndOffset != 2 {
			t.Error("a message was stored during the alarm")
		}
		b.SetAlarm(alarm, false)
		want[amqp.ConnectionUnblocked](publisher, 0)
		want[amqp.BasicAck](publisher, 1)
		k.receives("2:c")
	}
}

// Replays are paced by this count.
func TestStream_AppendsAreCounted(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	pipe(t, b).guest().stream("s").appendTo("s", strings.Repeat("x", 1000))
	if got := (streamHost{b}).Appended(); got < 1000 {
		t.Errorf("%d bytes are counted as appended", got)
	}
}
