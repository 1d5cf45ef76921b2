package streamread

import (
	"runtime"
	"sync"
	"time"
)

// A replay can read ten times faster than anyone publishes, and would take its share of a busy node's CPU from the
// publishers and the consumers at the tail. So while streams are written heavily, a reader that is far behind is
// held to a multiple of that rate. It still gains on the end of its stream.
const (
	busyRate     = 16 << 20  // bytes per second and core, appended to all streams, from which a node is busy
	replayLag    = 64 << 20  // bytes by which a reader must be behind to count as a replay
	replayFactor = 1.5       // a replay's rate on a busy node, as a multiple of the appends
	replayRate   = 256 << 20 // bytes per second that it may read in any case
	replayStep   = 1 << 20   // bytes between two pauses

	appendWindow = 100 * time.Millisecond // the shortest time over which appends are averaged
)

// appendMeter measures how fast the node's streams grow. Readers update it, so it costs publishers nothing.
type appendMeter struct {
	mu    sync.Mutex
	at    time.Time
	total uint64
	rate  float64
}

// sample returns the rate in bytes per second, given the bytes appended so far.
func (m *appendMeter) sample(now time.Time, total uint64) float64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	if span := now.Sub(m.at); span >= appendWindow {
		m.at, m.total, m.rate = now, total, float64(total-m.total)/span.Seconds()
	}
	return m.rate
}

// replayTime returns the least time that a replay takes for some bytes, while streams grow at the given rate.
func replayTime(bytes int, appendRate float64) time.Duration {
	if appendRate < busyRate*float64(runtime.GOMAXPROCS(0)) {
		return 0
	}
	return time.Duration(float64(bytes) / max(replayFactor*appendRate, replayRate) * float64(time.Second))
}

// replayPace is a Cursor's progress in the current step.
type replayPace struct {
	bytes  int
	began  time.Time // of the step; in the future during a pause
	paused bool
}

// waits reports whether the cursor is in a pause, at whose end its pump is kicked.
func (p *replayPace) waits() bool {
	p.paused = p.paused && time.Now().Before(p.began)
	return p.paused
}

// pace counts a chunk that was read from this node's replica, and starts a pause if a replay is too fast.
func (k *Cursor) pace(size int, next uint64) {
	p, streams := &k.replay, k.ref.set
	p.bytes += size
	if p.bytes < replayStep {
		return
	}
	now := time.Now()
	due := p.began.Add(replayTime(p.bytes, streams.appends.sample(now, streams.host.Appended())))
	*p = replayPace{began: now}
	if s := k.log.Stats(); due.After(now) && k.log.Between(next, s.NextOffset)*(uint64(s.Bytes)/max(s.Messages, 1)) >= replayLag {
		p.began, p.paused = due, true
		time.AfterFunc(due.Sub(now), k.watcher.Wake)
	}
}
