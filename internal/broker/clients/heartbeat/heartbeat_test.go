package heartbeat

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

type host struct {
	since time.Time
	beats atomic.Int64
	busy  atomic.Bool
}

func (h *host) Age() time.Duration      { return time.Since(h.since) }
func (h *host) Output() (int64, int64)  { return h.beats.Load(), 0 }
func (h *host) Progress() (int64, bool) { return 0, !h.busy.Load() }
func (h *host) Beat()                   { h.beats.Add(1) }

func TestSilenceCountsOnlyWhileTheReaderReads(t *testing.T) {
	for name, start := range map[string]func(*Monitor, Host, func()){
		"heartbeats": func(m *Monitor, h Host, silent func()) { m.Start(h, time.Second, silent) },
		"keep-alive": func(m *Monitor, h Host, silent func()) { m.KeepAlive(h, time.Second, 3*time.Second, silent) },
	} {
		synctest.Test(t, func(t *testing.T) {
			var m Monitor
			defer m.Stop()
			h, silent := &host{since: time.Now()}, make(chan time.Duration, 1)
			h.busy.Store(true)
			start(&m, h, func() { silent <- h.Age() })
			time.Sleep(time.Minute + time.Millisecond)
			h.busy.Store(false)
			if at := <-silent; at < 63*time.Second || at > 64*time.Second || h.beats.Load() < 60 {
				t.Errorf("%s: silent after %v and %d heartbeats", name, at, h.beats.Load())
			}
		})
	}
}
