package tenant

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/broker/parttest"
	"amqpd/internal/cluster/meta"
)

type host struct {
	atomic.Int64
	counting atomic.Bool
}

func (h *host) StoredBytes() map[string]int64 { return map[string]int64{"/": h.Load()} }

func (h *host) Survey(string, int64) Usage { return Usage{Counting: h.counting.Load()} }

// world is three nodes on a fake clock. All messages are stored on the last.
type world struct {
	*parttest.Cluster
	t       *testing.T
	quotas  [3]*Quotas
	hosts   [3]host
	workers bool // the publishers also consume
}

func inWorld(t *testing.T, f func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{Cluster: parttest.NewCluster(t, 3), t: t}
		for i, m := range w.Members {
			q := New(m.Node, &w.hosts[i])
			w.quotas[i], m.Follow = q, q.Follow
			q.Serve()
			var running sync.WaitGroup
			running.Go(q.Run)
			t.Cleanup(func() { m.Node.EndWaits(); running.Wait() })
		}
		f(w)
	})
}

func (w *world) limit(name string, value int64) {
	w.Apply(w.t, meta.PutVhostLimit{Vhost: "/", Limit: meta.Limit{Name: name, Value: value}})
}

// load is a publisher that tries to send frames of some messages, of 1000 bytes each, at a rate.
type load struct {
	node, perFrame, rate int
	want                 float64 // messages a second
}

// publish runs the loads for some seconds, and returns their rates.
func (w *world) publish(seconds int, loads ...load) []float64 {
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Duration(seconds)*time.Second)
	defer cancel()
	wait := func(h Hold) error {
		select {
		case <-h.Ready:
		case <-ctx.Done():
		}
		return ctx.Err()
	}
	rates := make([]float64, len(loads))
	var all sync.WaitGroup
	for i, l := range loads {
		all.Go(func() {
			m, due := w.quotas[l.node].Meter(nil, "/", "u"), time.Now()
			defer m.Settle()
			for ctx.Err() == nil && m.Admit(wait, func() bool { return w.workers }) == nil {
				m.Charge(l.perFrame, 1000*l.perFrame)
				w.hosts[2].Add(int64(1000 * l.perFrame))
				rates[i] += float64(l.perFrame) / float64(seconds)
				due = due.Add(time.Second * time.Duration(l.perFrame) / time.Duration(l.rate))
				if time.Until(due) > 0 {
					m.Settle()
					time.Sleep(time.Until(due))
				}
			}
		})
	}
	all.Wait()
	return rates
}

func (w *world) expect(loads ...load) {
	w.t.Helper()
	for i, got := range w.publish(20, loads...) {
		if want := loads[i].want; math.Abs(got-want) > want/10 {
			w.t.Errorf("%+v: %.1f a second", loads[i], got)
		}
	}
}

const flood = 100_000

func TestRate_IsSharedFairly(t *testing.T) {
	for name, loads := range map[string][]load{
		"one node":        {{0, 1, flood, 600}},
		"all nodes":       {{0, 1, flood, 200}, {1, 1, flood, 200}, {2, 1, flood, 200}},
		"uneven":          {{0, 1, flood, 495}, {1, 1, 100, 100}, {2, 1, 5, 5}},
		"below the limit": {{0, 1, 550, 550}},
		"neighbours":      {{0, 1, flood, 275}, {0, 1, flood, 275}, {0, 1, 50, 50}},
		"large frames":    {{0, 250, flood, 300}, {1, 1, flood, 300}},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.limit(meta.MaxPublishRate, 600)
				w.expect(loads...)
			})
		})
	}
}

func TestRate_LowerOfUserAndVhost(t *testing.T) {
	inWorld(t, func(w *world) {
		w.Apply(w.t, meta.PutUser{User: meta.User{Name: "u"}}, meta.PutUserLimit{User: "u", Limit: meta.Limit{Name: meta.MaxPublishRate, Value: 100}})
		for _, c := range [][2]int64{{-1, 100}, {math.MaxInt64, 100}, {2, 2}, {0, 0}} {
			w.limit(meta.MaxPublishRate, c[0])
			time.Sleep(time.Second)
			w.expect(load{0, 1, flood, float64(c[1])})
		}
	})
}

func TestRate_ClearingReleasesThoseWhoWait(t *testing.T) {
	inWorld(t, func(w *world) {
		w.limit(meta.MaxPublishRate, 0)
		time.AfterFunc(5*time.Second, func() { w.limit(meta.MaxPublishRate, -1) })
		w.expect(load{0, 1, 10, 10})
		if len(w.quotas[0].demands()) > 0 {
			t.Error("the account is left")
		}
	})
}

func TestSpace(t *testing.T) {
	inWorld(t, func(w *world) {
		fillsTo := func(want int64, loads ...load) {
			t.Helper()
			w.publish(3, loads...)
			if got := w.hosts[2].Load(); got < want || got > want*21/20 {
				t.Errorf("%d bytes are stored, want %d", got, want)
			}
		}
		w.limit(meta.MaxStoredBytes, 1e6)
		fillsTo(1e6, load{0, 1, flood, 0})
		w.expect(load{1, 1, flood, 0}) // its first publish
		if held := w.quotas[1].Held("/"); held < 19*time.Second || held > 20*time.Second {
			t.Errorf("held for %v", held)
		}
		w.hosts[2].Store(0)
		fillsTo(1e6, load{0, 1, flood, 0}, load{1, 1, flood, 0}, load{2, 1, flood, 0})
		w.limit(meta.MaxStoredBytes, 5e6)
		w.Members[1].CutOff()
		fillsTo(5e6, load{0, 1, flood, 0})
	})
}

// The reserve begins where other publishers have stopped, and does not grow when workers come back.
func TestSpace_ReserveIsBounded(t *testing.T) {
	inWorld(t, func(w *world) {
		w.workers = true
		w.limit(meta.MaxStoredBytes, 1e6)
		w.hosts[2].Store(1.5e6)
		for i := range 9 {
			w.publish(2, load{i % 3, 1, flood, 0})
		}
		if got := w.hosts[2].Load(); got < 1.6e6 || got > 1.7e6 {
			t.Errorf("%d bytes are stored", got)
		}
		time.AfterFunc(time.Second, func() { w.limit(meta.MaxStoredBytes, -1) })
		w.expect(load{0, 1, 10, 10})
	})
}

// A node that has restarted with many queues may read their headers for minutes.
func TestSpace_AdmitsALittleDuringALongCount(t *testing.T) {
	inWorld(t, func(w *world) {
		admits := func(seconds int, want int64) {
			t.Helper()
			before := w.hosts[2].Load()
			w.publish(seconds, load{0, 1, flood, 0})
			if got := w.hosts[2].Load() - before; got != want {
				t.Errorf("%d bytes were admitted in %d s, want %d", got, seconds, want)
			}
		}
		w.hosts[2].counting.Store(true)
		w.limit(meta.MaxStoredBytes, 1e6)
		admits(1, 0)
		admits(3, 1e4)
		admits(60, 0)
		w.hosts[2].counting.Store(false)
		admits(60, 99e4)
	})
}

// The reserve must not begin at a figure that is too low, or workers could never use it.
func TestSpace_ReserveAwaitsTheCount(t *testing.T) {
	inWorld(t, func(w *world) {
		w.workers = true
		w.hosts[2].Store(1e6)
		w.hosts[2].counting.Store(true)
		w.limit(meta.MaxStoredBytes, 1e6)
		w.publish(5, load{0, 1, flood, 0})
		w.hosts[2].Store(2e6)
		w.hosts[2].counting.Store(false)
		if rates := w.publish(5, load{0, 1, flood, 0}); rates[0] == 0 {
			t.Error("the worker is blocked")
		}
	})
}

func TestSpace_StaysFullWhileALeaderMoves(t *testing.T) {
	inWorld(t, func(w *world) {
		w.limit(meta.MaxStoredBytes, 1e6)
		w.hosts[2].Store(1e6)
		time.AfterFunc(time.Second, func() {
			w.quotas[2].NoteMove("/")
			w.hosts[2].Store(0)
			time.Sleep(time.Second)
			w.hosts[1].Store(1e6)
		})
		w.expect(load{0, 1, flood, 0}, load{2, 1, flood, 0})
	})
}

func TestSpace_StaysFullThroughAFailover(t *testing.T) {
	inWorld(t, func(w *world) {
		w.limit(meta.MaxStoredBytes, 1e6)
		w.hosts[2].Store(1e6)
		time.AfterFunc(time.Second, func() {
			w.Apply(w.t, meta.FenceNode{ID: "2", Process: 1})
			time.Sleep(time.Second)
			w.hosts[1].Store(1e6)
		})
		w.expect(load{0, 1, flood, 0})
	})
}
