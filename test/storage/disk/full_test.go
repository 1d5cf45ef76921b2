package disk

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

var amqpd *node.Binary

func TestMain(m *testing.M) { os.Exit(node.Main(m, &amqpd)) }

const (
	queueName = "q"
	bodySize  = 10 << 10
	window    = 20 // maximum unconfirmed messages per publisher
)

// small adds the flag for segments that fit a small disk.
func small(flags ...string) []string { return append(flags, "--segment-size", "1MiB") }

// publisher publishes numbered messages until it is stopped, and counts confirms.
type publisher struct {
	node      *node.Node
	ch        *amqp.Channel
	blocked   atomic.Pointer[amqp.Blocking] // the latest connection.blocked or unblocked
	confirmed atomic.Int64                  // all messages below this number are confirmed
	stop      chan struct{}
	ended     chan struct{}
}

// publish starts a publisher whose first message has the number from.
func publish(t *testing.T, n *node.Node, from int64) *publisher {
	t.Helper()
	c, err := n.Dial()
	if err != nil {
		t.Fatal(err)
	}
	p := &publisher{node: n, stop: make(chan struct{}), ended: make(chan struct{})}
	said := c.NotifyBlocked(make(chan amqp.Blocking))
	go func() {
		for b := range said {
			p.blocked.Store(&b)
		}
	}()
	if p.ch, err = c.Channel(); err != nil {
		t.Fatal(err)
	}
	if err := p.ch.Confirm(false); err != nil {
		t.Fatal(err)
	}
	if _, err := p.ch.QueueDeclare(queueName, true, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	p.confirmed.Store(from)
	go p.run(from)
	return p
}

// awaitBlocked waits for connection.blocked if want is true, and for connection.unblocked otherwise.
func (p *publisher) awaitBlocked(t *testing.T, want bool) {
	t.Helper()
	p.await(t, fmt.Sprintf("notified that blocked is %v", want), func() bool {
		b := p.blocked.Load()
		if b == nil || b.Active != want {
			return false
		}
		if want && !strings.Contains(b.Reason, "disk") {
			t.Errorf("unexpected notification %+v", b)
		}
		return true
	})
}

// awaitConfirms waits until more than number messages are confirmed.
func (p *publisher) awaitConfirms(t *testing.T, number int64) {
	t.Helper()
	p.await(t, fmt.Sprintf("%d confirms", number), func() bool { return p.confirmed.Load() > number })
}

// await waits for a condition. It times out only when confirms stop, so a slow disk does not fail the
// test.
func (p *publisher) await(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for last, since := int64(-1), time.Now(); !condition(); time.Sleep(time.Millisecond) {
		if now := p.confirmed.Load(); now != last {
			last, since = now, time.Now()
		}
		if time.Since(since) > node.Patience {
			t.Fatalf("no confirm for %v while waiting for: %s", node.Patience, what)
		}
	}
}

func (p *publisher) run(number int64) {
	defer close(p.ended)
	var waiting []*amqp.DeferredConfirmation
	settle := func(left int) {
		for len(waiting) > left && waiting[0].Wait() {
			p.confirmed.Add(1)
			waiting = waiting[1:]
		}
	}
	for ; ; number++ {
		select {
		case <-p.stop:
			settle(0)
			return
		default:
		}
		c, err := p.ch.PublishWithDeferredConfirmWithContext(context.Background(), "", queueName, false, false,
			amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body(number)})
		if err != nil {
			settle(0)
			return
		}
		waiting = append(waiting, c)
		settle(window)
	}
}

// end stops the publisher, waits for its outstanding confirms, and returns the confirmed count.
func (p *publisher) end() int64 {
	close(p.stop)
	<-p.ended
	return p.confirmed.Load()
}

func body(number int64) []byte {
	b := fmt.Appendf(nil, "%d|", number)
	return append(b, strings.Repeat("x", bodySize-len(b))...)
}

// consume expects the messages numbered [from, to), in order and once each.
func consume(t *testing.T, n *node.Node, from, to int64) {
	t.Helper()
	ch := n.Channel()
	if err := ch.Qos(200, 0, false); err != nil {
		t.Fatal(err)
	}
	deliveries, err := ch.Consume(queueName, "", false, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	for number := from; number < to; number++ {
		select {
		case d, ok := <-deliveries:
			if !ok {
				t.Fatalf("message %d: the channel is closed", number)
			}
			if string(d.Body) != string(body(number)) {
				t.Fatalf("message %d is %.20q", number, d.Body)
			}
			if err := d.Ack(false); err != nil {
				t.Fatal(err)
			}
		case <-time.After(must.Timeout):
			t.Fatalf("message %d of %d does not come", number, to)
		}
	}
	if err := ch.Close(); err != nil {
		t.Fatal(err)
	}
}

// TestAlarmBeforeTheDiskIsFull checks that publishers are blocked while there is still free space, and
// resume once the messages have been consumed.
func TestAlarmBeforeTheDiskIsFull(t *testing.T) {
	disk := mount(t)
	n := amqpd.StartAt(t, filepath.Join(disk, "data"), small("--disk-free-limit", "24MiB")...)
	p := publish(t, n, 0)
	p.awaitBlocked(t, true)
	if left := free(t, disk); left == 0 || strings.Contains(n.Log(), "disk full") {
		t.Errorf("%d bytes are left", left)
	}
	held := p.confirmed.Load()
	consume(t, n, 0, held)
	p.awaitBlocked(t, false)
	p.awaitConfirms(t, held+2*window)
	consume(t, n, held, p.end())
	n.Stop()
}

// TestFullDisk fills the disk with the disk alarm disabled. Nothing is confirmed while the disk is
// full, nothing is lost, and publishing resumes however space is freed.
func TestFullDisk(t *testing.T) { eachKind(t, fullDisk) }

func fullDisk(t *testing.T, disk string) {
	data := filepath.Join(disk, "data")
	n := amqpd.StartAt(t, data, small("--disk-free-limit", "0")...)
	filler := fill(t, disk, 16<<20)
	p := publish(t, n, 0)
	full := func() bool {
		return strings.Contains(n.Log(), "disk almost full") || strings.Contains(n.Log(), "disk full")
	}
	must.Eventually(t, "the disk is full", full)
	held := stalled(t, p)
	if err := os.Remove(filler); err != nil {
		t.Fatal(err)
	}
	p.awaitConfirms(t, held+5*window)
	fill(t, disk, 0)
	held = stalled(t, p)
	consume(t, n, 0, held/2)
	p.awaitConfirms(t, held+window)

	stalled(t, p)
	n.Kill()
	<-p.ended
	left := p.confirmed.Load()
	if err := os.Remove(filler); err != nil {
		t.Fatal(err)
	}
	n.Restart()
	consume(t, n, held/2, left)
	n.Stop()
	if out, code := amqpd.Run(t, "check", "--data-dir", data); code != 0 {
		t.Errorf("check: exit code %d:\n%s", code, out)
	}
}

// TestSmallDisk fills a disk that holds only a few segments of the default size. The publisher, which
// waits for confirms, is blocked, and is unblocked after a purge. The space can then be used again.
func TestSmallDisk(t *testing.T) {
	eachKind(t, func(t *testing.T, disk string) {
		n := amqpd.StartAt(t, filepath.Join(disk, "data"), "--disk-free-limit", "0")
		p := publish(t, n, 0)
		p.awaitBlocked(t, true)
		held := stalled(t, p)
		if room := free(t, disk); held*bodySize < room {
			t.Errorf("%d messages fit, and %d bytes are free", held, room)
		}
		if _, err := n.Channel().QueuePurge(queueName, false); err != nil {
			t.Fatal(err)
		}
		p.awaitBlocked(t, false)
		p.awaitConfirms(t, held*3/2)
	})
}

// stalled waits until confirms stop, and returns the confirmed count.
func stalled(t *testing.T, p *publisher) int64 {
	t.Helper()
	last, since := int64(-1), time.Now()
	must.Eventually(t, "no more confirms", func() bool {
		if now := p.confirmed.Load(); now != last {
			last, since = now, time.Now()
		}
		return time.Since(since) > 1500*time.Millisecond
	})
	return last
}

// TestStopOnAFullDisk stops a node that waits for space.
func TestStopOnAFullDisk(t *testing.T) {
	disk := mount(t)
	data := filepath.Join(disk, "data")
	n := amqpd.StartAt(t, data, small("--disk-free-limit", "0")...)
	fill(t, disk, 8<<20)
	p := publish(t, n, 0)
	held := stalled(t, p)
	n.Stop()
	<-p.ended
	n.Restart()
	consume(t, n, 0, held)
	n.Stop()
}

// TestReadOnlyDisk checks that a node on a read-only disk refuses to start and gives the reason in one
// line.
func TestReadOnlyDisk(t *testing.T) {
	disk := mount(t)
	used := filepath.Join(disk, "used")
	n := amqpd.StartAt(t, used, small()...)
	n.Stop()
	remount(t, disk, "ro")
	for _, data := range []string{used, filepath.Join(disk, "new")} {
		out, code := amqpd.Run(t, "--data-dir", data, "--amqp-listen", "127.0.0.1:0", "--http-listen", "", "--metrics-listen", "")
		sentence := strings.TrimSpace(out)
		if code != 2 || strings.Contains(sentence, "\n") || !strings.Contains(sentence, "cannot be written") || !strings.Contains(sentence, data) {
			t.Errorf("exit code %d, output:\n%s", code, out)
		}
	}
	remount(t, disk, "rw")
	n.Restart()
	n.Stop()
}

// TestFullDiskIsConsumed fills a disk completely, kills the node, and frees the space by
// acknowledgements alone. In the second round the message store reuses its files.
func TestFullDiskIsConsumed(t *testing.T) {
	eachKind(t, func(t *testing.T, disk string) {
		n := amqpd.StartAt(t, filepath.Join(disk, "data"), small("--disk-free-limit", "0")...)
		fill(t, disk, 48<<20)
		first := int64(0)
		for range 2 {
			p := publish(t, n, 0)
			p.awaitBlocked(t, true)
			held := stalled(t, p)
			n.Kill()
			<-p.ended
			n.Restart()
			consume(t, n, 0, held)
			if _, err := n.Channel().QueuePurge(queueName, false); err != nil { // removes unconfirmed messages
				t.Fatal(err)
			}
			if first = max(first, held); held < first*3/4 {
				t.Errorf("%d messages fit, %d did before", held, first)
			}
		}
		n.Stop()
	})
}
