package streamread

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/stream"
)

// Only a reader that is far behind on a busy node is slowed down, and it still reads faster than the streams grow.
func TestStream_ReplayYieldsOnABusyNode(t *testing.T) {
	withStream(t, func(t *testing.T, leader, _ *fakeStreams) {
		const chunk, paced = 128 << 10, 8 * replayStep
		leader.log.Add((replayLag+paced)/chunk, chunk)
		synctest.Wait()
		meter := &leader.stream.set.appends
		read := func(from uint64, appendRate float64) time.Duration {
			meter.at, meter.rate = time.Now().Add(time.Hour), appendRate
			woken, began := make(chan struct{}, 1), time.Now()
			k := &Cursor{ref: leader.stream, offset: from, watcher: stream.Watcher{Wake: func() { woken <- struct{}{} }}}
			defer k.Close()
			for k.offset < (replayLag+paced)/chunk {
				if record, _ := k.Next(true); record == nil {
					<-woken
				}
			}
			return time.Since(began)
		}
		busy := float64(replayRate * runtime.GOMAXPROCS(0))
		if took := read(0, busyRate/2); took != 0 {
			t.Errorf("a replay on a quiet node paused for %v", took)
		}
		if took := read(paced/chunk, busy); took != 0 {
			t.Errorf("a reader near the tail paused for %v", took)
		}
		if rate := paced / read(0, busy).Seconds() / busy; rate < replayFactor || rate > 2*replayFactor {
			t.Errorf("a replay read %.1f times as fast as the streams grew", rate)
		}
	})
}

func TestAppendMeter(t *testing.T) {
	var m appendMeter
	now := time.Now()
	m.sample(now, 5000)
	for _, step := range []struct {
		after time.Duration
		total uint64
		want  float64
	}{{time.Second, 6000, 1000}, {time.Second + appendWindow/2, 9000, 1000}, {3 * time.Second, 10_000, 2000}} {
		if got := m.sample(now.Add(step.after), step.total); got != step.want {
			t.Errorf("after %v the rate is %v, want %v", step.after, got, step.want)
		}
	}
}
