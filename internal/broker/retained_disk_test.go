package broker

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/sessions/retained"
	"amqpd/internal/plumbing/disk"
	"amqpd/internal/protocol"
)

// After a power cut each topic has its committed value or a later one, and a committed deletion stays.
func TestTable_PowerCuts(t *testing.T) {
	t.Parallel()
	rnd, fs := rand.New(rand.NewPCG(1, 2)), disk.NewMemoryFS()
	for round := range 10 {
		b := open(t, Options{DataDir: "/data", FS: fs, SegmentSize: 64 << 10})
		d, value := newDevice(t, b, "/", "one"), strconv.Itoa(round)
		if before := strconv.Itoa(round - 1); round > 0 {
			d.sees("a/", "a/"+before+"="+before)
			d.hasState(before)
			d.must(func(x protocol.Table) error {
				if r, _ := x.NextRetained("b", "", anyTopic); !strings.HasPrefix(string(r.Body), before+".") {
					return fmt.Errorf("round %d has b=%s", round, r.Body)
				}
				return nil
			})
		}
		d.retain("a/"+value, value, "a/"+strconv.Itoa(round-1), "", "b", value+".")
		d.setState(value, time.Time{})
		d.must(func(x protocol.Table) (err error) {
			for i := 0; i < 100*round && err == nil; i++ {
				err = x.Retain(onTopic("b", value+"."+strconv.Itoa(i)))
			}
			fs = fs.Crash(rnd.IntN)
			return err
		})
		halt(t, b)
	}
}

// Overwritten values free their disk space, also while an old entry shares a segment with them.
func TestTable_OverwritesDoNotFillTheDisk(t *testing.T) {
	t.Parallel()
	const segment = 64 << 10
	b := open(t, Options{DataDir: "/data", FS: disk.NewMemoryFS(), SegmentSize: segment})
	d, body := newDevice(t, b, "/", "one"), strings.Repeat("x", 1000)
	d.retain("old", "1")
	for i := range 100 * segment / len(body) {
		d.must(func(x protocol.Table) error { return x.Retain(onTopic(strconv.Itoa(i%10), body)) })
	}
	d.retain("0", "")
	eventually(t, "the log has shrunk", func() bool { return b.store.Stats().Segments <= 5 })
	d.sees("old", "old=1")
}

// What cannot be read now does not count as absent, or a client would replace its session and delete its will.
func TestTable_WaitsForAFailingDisk(t *testing.T) {
	t.Parallel()
	for name, use := range map[string]func(d *device, wills *client){
		"session":  func(d *device, _ *client) { d.hasState("state") },
		"retained": func(d *device, _ *client) { d.sees("a", "a=1") },
		"will": func(d *device, wills *client) {
			d.must(func(x protocol.Table) error { return x.EndWill(true) })
			wills.awaitGet(1, "wills")
		},
	} {
		t.Run(name, func(t *testing.T) {
			b, h := openHanging(t, Options{})
			wills, d := watching(t, b, "wills", "will"), newDevice(t, b, "/", "one")
			d.setState("state", time.Time{})
			d.retain("a", "1")
			d.delayWill(onTopic("will", "2"), time.Hour)
			h.fail(b)
			h.denied.Store(3)
			h.failing.Store(false)
			h.resume()
			use(d, wills)
		})
	}
}

func TestTable_UnreadSessionIsNotReplaced(t *testing.T) {
	t.Parallel()
	b, h := openHanging(t, Options{})
	d := newDevice(t, b, "/", "one")
	d.setState("state", time.Time{})
	h.fail(b)
	_ = d.do(func(x protocol.Table) error {
		d.c.retire()
		return x.SetState(x.State(), time.Time{})
	})
	h.on.Store(false)
	newDevice(t, b, "/", "one").hasState("state")
}

func TestTable_WillWithoutRoomIsOwed(t *testing.T) {
	t.Parallel()
	b := openWithLittleRoom(t)
	watching(t, b, "wills", "will")
	w := &retained.Will{Retained: onTopic("will", strings.Repeat("x", 2*littleRoom)), Vhost: b.vhost("/").identity()}
	retainedHost{b: b}.Publish([]*retained.Will{w})
	if len(w.Owed) != 1 {
		t.Errorf("the will is owed to %v", w.Owed)
	}
}

// The connection ends at once, and its will follows when there is room.
func TestTable_WillOfAConnectionWaitsForRoom(t *testing.T) {
	t.Parallel()
	b := openWithLittleRoom(t)
	k := watching(t, b, "wills", "will")
	k.consume(1, "wills", true)
	d := connectIDClient(t, b, "d", func(d *idClient) {
		d.will = func() {
			p := amqp.Publish{Exchange: []byte("amq.topic"), RoutingKey: []byte("will")}
			p.Envelope, _ = amqp.AppendEnvelope(nil, "amq.topic", "will")
			_ = d.ch.Publish(&p, amqp.AppendHeaderPayload(nil, 4, persistent), []byte("gone"))
		}
	})
	taken := b.store.Hold(1 << 30)
	_ = d.nc.Close()
	eventually(t, "the connection has ended", func() bool { return len(b.connections()) == 1 })
	taken.Release()
	got := k.deliver(1).body
	if got != "gone" {
		t.Errorf("the will is %q", got)
	}
	k.bye()
}

// The disk has room only for settlements. One will waits already, and the stop itself causes the other.
func TestTable_StopWritesTheWillsThatWaitForRoom(t *testing.T) {
	t.Parallel()
	fs := disk.NewMemoryFS()
	fs.Limit(littleRoom)
	o := Options{DataDir: "/data", FS: fs, SegmentSize: 256 << 10}
	b := open(t, o)
	k := dial(t, b).guest()
	k.durable(1, "wills", nil)
	call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "wills", Exchange: "amq.topic", RoutingKey: "will"})
	k.bye()
	withWill := func(d *idClient) {
		d.will = func() {
			p := amqp.Publish{Exchange: []byte("amq.topic"), RoutingKey: []byte("will")}
			p.Envelope, _ = amqp.AppendEnvelope(nil, "amq.topic", "will")
			_ = d.ch.Publish(&p, amqp.AppendHeaderPayload(nil, 4, persistent), []byte("gone"))
		}
	}
	first := connectIDClient(t, b, "first", withWill)
	connectIDClient(t, b, "second", withWill)
	for {
		c, fits := b.store.Claim(1)
		c.Release()
		if !fits {
			break
		}
		b.store.Hold(1 << 10)
	}
	_ = first.nc.Close()
	eventually(t, "the connection has ended", func() bool { return len(b.connections()) == 1 })
	wantReady(t, b, "wills", 0)
	stop(t, b)
	wantReady(t, open(t, o), "wills", 2)
}

// retainMany retains count messages of 100 bytes on the given number of topics, and commits them.
func (d *device) retainMany(count, topics int) {
	r := onTopic("", strings.Repeat("x", 100))
	d.must(func(x protocol.Table) (err error) {
		for i := 0; i < count && err == nil; i++ {
			r.Topic = fmt.Sprintf("site/%03d/device/%07d", i%topics%997, i%topics)
			if r.Key, err = r.Topic, x.Retain(r); i%1000 == 999 {
				err = x.Commit()
			}
		}
		return err
	})
}

func BenchmarkTable_Retain(b *testing.B) {
	for _, nodes := range []int{1, 3} {
		b.Run(fmt.Sprint("nodes=", nodes), func(b *testing.B) {
			var first *Broker
			if nodes == 1 {
				first = open(b, Options{})
			} else {
				first = new(testCluster).settle(b, nodes)[0]
			}
			d := newDevice(b, first, "/", "one")
			b.ResetTimer()
			d.retainMany(b.N, 10_000)
			b.StopTimer()
			b.ReportMetric(float64(first.store.Stats().LogOctets)/(1<<20), "log-MiB")
			d.c.hangUp()
		})
	}
}

// BenchmarkTable_Million measures a million topics. Run it with -benchtime 1x.
func BenchmarkTable_Million(b *testing.B) {
	const topics = 1_000_000
	heap := func(node *Broker) int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc) - node.store.Stats().Memory
	}
	timed := func(unit string, f func()) {
		began := time.Now()
		f()
		b.ReportMetric(time.Since(began).Seconds(), unit)
	}
	w, dir := new(testCluster), b.TempDir()
	node := w.open(b, "amqpd@1", dir)
	empty := heap(node)
	timed("s-to-retain", func() { newDevice(b, node, "/", "one").retainMany(topics, topics) })
	b.ReportMetric(float64(heap(node)-empty)/topics, "bytes/topic")
	halt(b, node)
	timed("s-to-start", func() { node = w.open(b, "amqpd@1", dir) })
	timed("s-to-read", func() {
		newDevice(b, node, "/", "one").must(func(x protocol.Table) error {
			n := 0
			for r, ok := x.NextRetained("", "", anyTopic); ok; r, ok = x.NextRetained("", r.Topic, anyTopic) {
				n++
			}
			if n != topics {
				return fmt.Errorf("read %d topics", n)
			}
			return nil
		})
	})
	timed("s-to-join", func() {
		other := w.open(b, "amqpd@2", b.TempDir())
		for tableSize(other) < topics {
			time.Sleep(10 * time.Millisecond)
		}
	})
}
