package cloud

import (
	"fmt"
	"log"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

var amqpd *node.Binary

// serveArgument makes the test binary serve a device.
const serveArgument = "serve-device"

func TestMain(m *testing.M) {
	if len(os.Args) != 4 || os.Args[1] != serveArgument {
		os.Exit(node.Main(m, &amqpd))
	}
	if err := serveDevice(os.Args[2], os.Args[3]); err != nil {
		log.Fatal(err)
	}
}

// subject is a broker on its volume.
type subject struct {
	*volume
	node    *node.Node
	percent int
}

func (s *subject) scaled(n int) int { return max(n*s.percent/100, 1) }

// chill leaves no message in the broker's memory or the page cache.
func (s *subject) chill() {
	s.awaitQuiet()
	s.node.Stop()
	s.node.Restart()
	s.awaitQuiet()
	s.evict()
}

func (s *subject) remove(queues ...string) {
	c := dial(s.t, s.node)
	for _, q := range queues {
		c.call(amqp.QueueDelete{Queue: q}, amqp.MethodQueueDeleteOk)
	}
}

func queueNames(count int) (names []string) {
	for i := range count {
		names = append(names, fmt.Sprint("q", i))
	}
	return names
}

// rows lists the measurements. Those with quorum also run on RabbitMQ's quorum queues, because its classic queues
// confirm without a sync.
var rows = []struct {
	what    string
	quorum  bool
	measure func(s *subject, kind string) string
}{
	{"the disk itself: writing and syncing a file", false, (*subject).plainFile},
	{"a lone confirm, 1 KB: disk operations", true, (*subject).loneConfirm},
	{"16 connections that each wait for a confirm, 1 KB: rate; median; p99", true, (*subject).waitingConnections},
	{"100 messages a second without confirms: writes a message", true, (*subject).trickle},
	{"one cold queue of 100, 1 KB: disk time a message", false, func(s *subject, kind string) string { return s.cold(kind, 100, 2000, 1000) }},
	{"a cold queue alone, 2 KB: disk time a message", false, func(s *subject, kind string) string { return s.cold(kind, 1, 50_000, 2000) }},
	{"one busy stream, 50 KB: rate; bytes written", false, (*subject).busyStream},
	{"a confirm beside a bulk publisher: median; the bulk's rate", true, (*subject).besideBulk},
	{"1 MB messages that are consumed at once", true, (*subject).consumedAtOnce},
}

// plainFile shows whether the disk reaches its limit, which it may not on a busy machine.
func (s *subject) plainFile(string) string {
	path, content := filepath.Join(s.dir, "plain"), make([]byte, s.scaled(200_000_000))
	defer os.Remove(path)
	u := s.measure(func() { must.OK(s.t, os.WriteFile(path, content, 0o600)); s.sync() })
	return fmt.Sprintf("%.0f MB/s", u.rate(int64(len(content))))
}

func (s *subject) loneConfirm(kind string) string {
	defer s.remove("lone")
	c, count := confirming(s.t, s.node, kind, "lone"), s.scaled(500)
	c.publish(100, 1000, 0, "lone")
	u := s.measure(func() { c.publish(count, 1000, 0, "lone") })
	return fmt.Sprintf("%.2f", float64(u.reads+u.writes)/float64(count))
}

func (s *subject) waitingConnections(kind string) string {
	defer s.remove("waiting")
	const connections = 16
	var clients []*client
	for range connections {
		clients = append(clients, confirming(s.t, s.node, kind, "waiting"))
	}
	count := s.scaled(3000)
	times := make([]time.Duration, connections*count)
	u := s.measure(func() {
		var publishing sync.WaitGroup
		for i, c := range clients {
			publishing.Go(func() {
				for n := range count {
					began := time.Now()
					c.publish(1, 1000, 0, "waiting")
					times[i*count+n] = time.Since(began)
				}
			})
		}
		publishing.Wait()
	})
	slices.Sort(times)
	return fmt.Sprintf("%.0f/s; %.1f ms; %.1f ms", float64(len(times))/u.wall.Seconds(), ms(times[len(times)/2]), ms(times[len(times)*99/100]))
}

func (s *subject) trickle(kind string) string {
	defer s.remove("trickle")
	confirming(s.t, s.node, kind, "trickle")
	c, count := dial(s.t, s.node), s.scaled(300)
	u := s.measure(func() {
		tick := time.Tick(10 * time.Millisecond)
		for range count {
			c.write(messages(1000, "trickle"))
			<-tick
		}
	})
	return fmt.Sprintf("%.2f", float64(u.writes)/float64(count))
}

// cold fills queues side by side, and drains one of them.
func (s *subject) cold(kind string, queues, count, size int) string {
	names, count := queueNames(queues), s.scaled(count)
	defer s.remove(names...)
	window := uint64(5000)
	if queues > 1 { // the broker would group the rounds of one read by queue
		window = 0
	}
	confirming(s.t, s.node, kind, names...).publish(count, size, window, names...)
	s.chill()
	u := s.measure(func() { dial(s.t, s.node).consume(names[queues/2], count, 250) })
	return fmt.Sprintf("%.3f ms", ms(u.busy)/float64(count))
}

// busyStream and besideBulk end with a sync, or they would measure the page cache of a broker that does not sync.
func (s *subject) busyStream(string) string {
	const size = 50_000
	defer s.remove("stream")
	c, count := confirming(s.t, s.node, "stream", "stream"), s.scaled(10_000)
	u := s.measure(func() { c.publish(count, size, 200, "stream"); s.sync() })
	later := s.measure(s.awaitQuiet)
	return fmt.Sprintf("%.0f MB/s; %.2f ×", u.rate(int64(count*size)), float64(u.written+later.written)/float64(count*size))
}

func (s *subject) besideBulk(kind string) string {
	const size = 100_000
	defer s.remove("small", "bulk")
	small, bulk, count := confirming(s.t, s.node, kind, "small"), confirming(s.t, s.node, kind, "bulk"), s.scaled(4000)
	var times []time.Duration
	u := s.measure(func() {
		times = small.probe("small", func() { bulk.publish(count, size, 1000, "bulk") })
		s.sync()
	})
	return fmt.Sprintf("%.0f ms; %.0f MB/s", ms(times[len(times)/2]), u.rate(int64(count*size)))
}

func (s *subject) consumedAtOnce(kind string) string {
	const size = 1_000_000
	defer s.remove("large")
	producer, consumer, count := confirming(s.t, s.node, kind, "large"), dial(s.t, s.node), s.scaled(400)
	u := s.measure(func() {
		var consuming sync.WaitGroup
		consuming.Go(func() { consumer.consume("large", count, 16) })
		producer.publish(count, size, 16, "large")
		consuming.Wait()
	})
	return fmt.Sprintf("%.0f MB/s", u.rate(int64(count*size)))
}

// TestBesideRabbitMQ prints the table of rows. The brokers run one after the other, each on a new disk.
func TestBesideRabbitMQ(t *testing.T) {
	server := os.Getenv("RABBITMQ_SERVER")
	if server == "" {
		t.Skip("a measurement; RABBITMQ_SERVER names RabbitMQ's start script")
	}
	only, cells := regexp.MustCompile(os.Getenv("CLOUD_ONLY")), make([][3]string, len(rows))
	column := func(s *subject, at int, kind string) {
		for i, r := range rows {
			if only.MatchString(r.what) && (r.quorum || kind == "classic") && !t.Failed() {
				cells[i][at] = r.measure(s, kind)
				s.t.Logf("%s, %s: %s", kind, r.what, cells[i][at])
			}
		}
	}
	percent := int(node.Setting(t, "CLOUD_PERCENT", 100))
	size := int64(max(percent, 100)) * 80 << 20
	t.Run("amqpd", func(t *testing.T) {
		v := newVolume(t, size)
		column(&subject{v, amqpd.StartAt(t, filepath.Join(v.dir, "data")), percent}, 0, "classic")
	})
	t.Run("RabbitMQ", func(t *testing.T) {
		v := newVolume(t, size)
		s := &subject{v, node.StartRabbitMQAt(t, server, v.dir), percent}
		column(s, 1, "classic")
		column(s, 2, "quorum")
	})
	if t.Failed() {
		return
	}
	fmt.Println("| situation | amqpd | RabbitMQ | its quorum queue |\n| --- | --- | --- | --- |")
	for i, r := range rows {
		if only.MatchString(r.what) {
			fmt.Printf("| %s | %s |\n", r.what, strings.Join(cells[i][:], " | "))
		}
	}
}

// TestBacklog fills 100 queues side by side, and drains them from a cold disk with the memory limit of a 256 MiB
// container. The page cache is not limited.
func TestBacklog(t *testing.T) {
	names := queueNames(100)
	each, size := int(node.Setting(t, "CLOUD_MESSAGES", 0))/len(names), int(node.Setting(t, "CLOUD_SIZE", 200))
	if each == 0 {
		t.Skip("a measurement; CLOUD_MESSAGES is the size of the backlog")
	}
	count := int64(each * len(names))
	v := newVolume(t, 4<<30+3*count*int64(size+100))
	s := &subject{volume: v, node: amqpd.StartAt(t, filepath.Join(v.dir, "data"), "--memory-limit=154MiB")}
	confirming(t, s.node, "classic", names...).publish(each, size, 20_000, names...)
	filling := s.node.Peak()
	s.chill()

	paced := confirming(t, s.node, "classic", "paced")
	var consumers []*client
	for range names {
		consumers = append(consumers, dial(t, s.node))
	}
	var times []time.Duration
	u := v.measure(func() {
		times = paced.probe("paced", func() {
			var draining sync.WaitGroup
			for i, c := range consumers {
				draining.Go(func() { c.consume(names[i], each, 1000) })
			}
			draining.Wait()
		})
	})
	if t.Failed() {
		return
	}
	share := func(bytes int64) string {
		return fmt.Sprintf("%.0f MB/s, %.0f %% of %d MB/s", u.rate(bytes), u.rate(bytes)*1e8/bytesPerSecond, bytesPerSecond/1_000_000)
	}
	fmt.Printf("| %d cold messages of %d bytes in %d queues | |\n| --- | --- |\n", count, size, len(names))
	fmt.Printf("| drained in | %.1f s, %.0f messages a second |\n", u.wall.Seconds(), float64(count)/u.wall.Seconds())
	fmt.Printf("| bodies delivered | %s |\n| read from the disk | %s |\n", share(count*int64(size)), share(u.read))
	fmt.Printf("| written to the disk | %s |\n", share(u.written))
	fmt.Printf("| peak resident memory | %d MiB; %d MiB while filling |\n", s.node.Peak()/node.MB, filling/node.MB)
	fmt.Printf("| a paced client's confirms | median %.1f ms, p99 %.1f ms, longest %.1f ms |\n",
		ms(times[len(times)/2]), ms(times[len(times)*99/100]), ms(slices.Max(times)))
}
