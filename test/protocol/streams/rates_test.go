package streams

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"amqpd/test/node"
)

// broker is a process to measure.
type broker struct {
	name, address string
	pid           int
}

// cost is the time and the broker's CPU time for each message.
type cost struct{ wall, cpu float64 }

// measure counts the CPU time until the broker is idle again. Otherwise what it still does for a publisher after
// the last confirm, such as writing segments, would be charged to the next replay.
func (b broker) measure(t *testing.T, count int, f func()) cost {
	t.Helper()
	began, before := time.Now(), node.ProcessorTime(t, b.pid)
	f()
	wall := time.Since(began)
	return cost{wall.Seconds() / float64(count), (b.awaitIdle(t) - before).Seconds() / float64(count)}
}

// awaitIdle returns the broker's CPU time at the start of the first interval in which it does next to nothing.
func (b broker) awaitIdle(t *testing.T) time.Duration {
	t.Helper()
	const interval, idle = 400 * time.Millisecond, 10 * time.Millisecond
	for began := time.Now(); time.Since(began) < node.Patience; {
		used := node.ProcessorTime(t, b.pid)
		if time.Sleep(interval); node.ProcessorTime(t, b.pid)-used <= idle {
			return used
		}
	}
	t.Fatalf("%s stays busy", b.name)
	return 0
}

// row is a kind of load.
type row struct{ size, perFrame, window, count int }

// run publishes a row's messages to a new stream and replays them, unless the broker is the floor.
func (b broker) run(t *testing.T, r row) (publishing, replay cost) {
	c, load, count := dial(t, b.address), newBatch(r.perFrame, r.size), r.count/r.perFrame*r.perFrame
	c.call(create, "rates", uint32(0))
	c.call(declarePublisher, uint8(0), "", "rates")
	publishing = b.measure(t, count, func() { c.fill(load, 0, count, r.window) })
	if b.name != "floor" {
		const replays = 5 // one is too short for the kernel's count of CPU time
		replay = b.measure(t, replays*count, func() {
			for range replays {
				reader := dial(t, b.address)
				reader.subscribeAt("rates")
				reader.read(0, count)
				_ = reader.conn.Close()
			}
		})
	}
	_ = c.conn.Close()
	c = dial(t, b.address)
	c.call(deleteStream, "rates")
	_ = c.conn.Close()
	return publishing, replay
}

// TestRates measures publishing and replay with STREAM_COUNT messages of 100 bytes, and fewer in the other rows.
// STREAM_OTHER and STREAM_OTHER_PID name another broker, which takes turns with amqpd and the floor. Each figure
// is the median of three runs.
func TestRates(t *testing.T) {
	count := int(node.Setting(t, "STREAM_COUNT", 0))
	if count == 0 {
		t.Skip("a measurement; make stream-rates runs it")
	}
	n := amqpd.Start(t, listen...)
	brokers := []broker{{"amqpd", addressOf(t, n, ""), n.Pid()}, startFloor(t)}
	if other := os.Getenv("STREAM_OTHER"); other != "" {
		brokers = append(brokers, broker{"other", other, int(node.Setting(t, "STREAM_OTHER_PID", 0))})
	}
	for _, r := range []row{{100, 100, 10_000, count}, {1000, 100, 10_000, count / 5}, {100, 1, 1, count / 250}} {
		t.Run(fmt.Sprintf("%dx%dB", r.perFrame, r.size), func(t *testing.T) {
			costs := map[string][]cost{}
			for range 3 {
				for _, b := range brokers {
					publishing, replay := b.run(t, r)
					costs[b.name+" publish"] = append(costs[b.name+" publish"], publishing)
					costs[b.name+" replay"] = append(costs[b.name+" replay"], replay)
				}
			}
			for _, action := range []string{"publish", "replay"} {
				line := fmt.Sprintf("%-7s", action)
				for _, b := range brokers {
					byCPU := func(a, b cost) int { return cmp.Compare(a.cpu, b.cpu) }
					if median := slices.SortedFunc(slices.Values(costs[b.name+" "+action]), byCPU)[1]; median.wall > 0 {
						line += fmt.Sprintf("  %s %9.0f/s %7.3f µs", b.name, 1/median.wall, median.cpu*1e6)
					}
				}
				t.Log(line)
			}
		})
	}
}
