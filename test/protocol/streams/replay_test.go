package streams

import (
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"amqpd/test/node"
)

// skim replays a stream from its start until stopped is set or it reaches an offset, and returns the number of
// messages. It is as cheap as a client can be: the kernel drops the entries without copying them.
func skim(t *testing.T, address, stream string, to int, stopped *atomic.Bool) (messages int) {
	c := dial(t, address)
	defer c.conn.Close()
	c.call(subscribe, uint8(0), stream, uint16(1), uint16(0), uint32(0)) // without credit, so that c.in stays empty
	c.send(credit, uint8(0), uint16(creditWindow))
	raw, _ := c.conn.(*net.TCPConn).SyscallConn()
	more, head, unused := frame(credit, uint8(0), uint16(creditWindow/4)), make([]byte, 4+4+1+chunkHeader), make([]byte, 1<<20)
	for chunks := 1; messages < to && !stopped.Load(); chunks++ {
		_ = c.conn.SetReadDeadline(time.Now().Add(node.Patience))
		_, err := io.ReadFull(c.conn, head)
		left := 4 + int(be.Uint32(head)) - len(head)
		if err == nil {
			err = raw.Read(func(fd uintptr) bool {
				for left > 0 {
					n, _, err := syscall.Recvfrom(int(fd), unused[:left], syscall.MSG_TRUNC)
					if n <= 0 {
						return err != syscall.EAGAIN
					}
					left -= n
				}
				return true
			})
		}
		if chunk := head[len(head)-chunkHeader:]; err != nil || left > 0 || int(be.Uint64(chunk[24:])) != messages {
			t.Errorf("the replay got %x at offset %d: %v", head, messages, err)
			break
		}
		if messages += int(be.Uint32(head[len(head)-chunkHeader+4:])); chunks%(creditWindow/4) == 0 {
			c.write(more)
		}
	}
	return messages
}

// TestRatesBesideAReplay measures what a replay from the start costs a consumer at the tail, whose publisher sends
// as fast as it can. After STREAM_COUNT messages, short rounds with and without the replay take turns, because
// the disk's speed drifts.
func TestRatesBesideAReplay(t *testing.T) {
	const perFrame, window, pairs = 100, 10_000, 40
	count := int(node.Setting(t, "STREAM_COUNT", 0)) / 5 / perFrame * perFrame
	if count == 0 {
		t.Skip("a measurement; make stream-rates runs it")
	}
	address := addressOf(t, amqpd.Start(t, listen...), "")
	publisher, tail, load := dial(t, address), dial(t, address), newBatch(perFrame, 100)
	publisher.call(create, "s", uint32(0))
	publisher.call(declarePublisher, uint8(0), "", "s")
	tail.subscribeAt("s")
	end := 0
	round := func(replay bool) (seconds float64, replayed int) {
		var stopped atomic.Bool
		var running sync.WaitGroup
		from, began := end, time.Now()
		end += count
		running.Go(func() { publisher.fill(load, from, end, window) })
		running.Go(func() {
			for replay && !stopped.Load() && !t.Failed() {
				replayed += skim(t, address, "s", from, &stopped)
			}
		})
		tail.read(from, end)
		seconds = time.Since(began).Seconds()
		stopped.Store(true)
		running.Wait()
		return seconds, replayed
	}
	for range 5 {
		round(false)
	}
	var alone, beside, replayed float64
	for range pairs {
		seconds, _ := round(false)
		alone += seconds
		seconds, messages := round(true)
		beside, replayed = beside+seconds, replayed+float64(messages)
	}
	t.Logf("at the tail %.0f/s alone, and %.0f/s beside a replay of %.0f/s, which costs %.1f%%",
		float64(pairs*count)/alone, float64(pairs*count)/beside, replayed/beside, 100*(1-alone/beside))
}
