package alarm

import (
	"context"
	"log/slog"
	"runtime"
	"runtime/debug"
	"sync"
	"time"

	"amqpd/internal/broker"
	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/memory"
	"amqpd/internal/plumbing/tick"
)

// The longest and shortest intervals between readings, and how far a reading must recover before its
// alarm clears. Without that margin, a node at the limit would constantly block and unblock its
// publishers.
const (
	watchInterval   = time.Second
	watchShortest   = 10 * time.Millisecond
	fillRate        = 1 << 30 // bytes per second; neither disk nor memory fills faster
	memoryClearedAt = 0.95    // fraction of the limit at or below which the alarm clears
	diskClearedAt   = 1.05    // fraction of the limit at or above which the alarm clears
	memoryShortest  = 100 * time.Millisecond
	releaseInterval = time.Second // least time between two releases of memory
	releaseShare    = 10          // releasing takes at most 1/releaseShare of the time
)

// gauge is a monitored resource with its limit and alarm state. The watcher's mutex guards it.
type gauge struct {
	name  string // the alarm's name in the log
	limit uint64 // bytes; 0 disables the alarm
	// exceeded reports whether value is past the limit, and cleared whether it has recovered enough.
	// In between, the alarm keeps its state.
	exceeded, cleared func(value, limit uint64) bool
	// lasts returns the shortest time in which value could pass the limit.
	lasts      func(value, limit uint64) time.Duration
	read       func(limit uint64) (uint64, error)
	raise      func(on bool)
	on         bool
	unreadable bool // the last reading failed, and that was logged
}

// memoryGauge raises its alarm when the process uses more than limit.
func memoryGauge(limit uint64, read func(limit uint64) (uint64, error), raise func(bool)) *gauge {
	return &gauge{
		name: "memory", limit: limit, read: read, raise: raise,
		exceeded: func(used, limit uint64) bool { return used > limit },
		cleared:  func(used, limit uint64) bool { return float64(used) <= memoryClearedAt*float64(limit) },
		lasts: func(used, limit uint64) time.Duration {
			return max(time.Duration(float64(limit-used)/fillRate*float64(time.Second)), memoryShortest)
		},
	}
}

// diskGauge raises its alarm when less than limit is free.
func diskGauge(limit uint64, read func(limit uint64) (uint64, error), raise func(bool)) *gauge {
	return &gauge{
		name: "disk", limit: limit, read: read, raise: raise,
		exceeded: func(free, limit uint64) bool { return free < limit },
		cleared:  func(free, limit uint64) bool { return float64(free) >= diskClearedAt*float64(limit) },
		lasts: func(free, limit uint64) time.Duration {
			return time.Duration(float64(free-limit) / fillRate * float64(time.Second))
		},
	}
}

// check takes one reading, raises or clears the alarm if necessary, and returns the time until the
// next reading. A failed reading changes nothing.
func (g *gauge) check(log *slog.Logger) (again time.Duration) {
	if g.limit == 0 {
		if g.on {
			g.on = false
			log.Info("alarm off: its limit was removed", "alarm", g.name)
			g.raise(false)
		}
		return watchInterval
	}
	value, err := g.read(g.limit)
	if err != nil {
		if !g.unreadable {
			log.Error("cannot read the value that an alarm watches", "alarm", g.name, "error", err)
		}
		g.unreadable = true
		return watchInterval
	}
	g.unreadable = false
	switch {
	case !g.on && g.exceeded(value, g.limit):
		g.on = true
		log.Warn("alarm on: publishers are blocked", "alarm", g.name, "bytes", value, "limit", g.limit)
		g.raise(true)
	case g.on && g.cleared(value, g.limit):
		g.on = false
		log.Info("alarm off", "alarm", g.name, "bytes", value, "limit", g.limit)
		g.raise(false)
	}
	if g.on {
		return watchInterval
	}
	return min(max(g.lasts(value, g.limit), watchShortest), watchInterval)
}

// Watcher reads the gauges on its own goroutine: every second, and more often if disk or memory could fill
// up sooner.
type Watcher struct {
	mu     sync.Mutex // held while gauges are read or changed
	gauges []*gauge
	log    *slog.Logger
	end    context.CancelFunc
	done   sync.WaitGroup
}

// Watch watches the memory of the process and the disk of DataDir, and calls set when an alarm changes.
func Watch(dataDir string, limits broker.Limits, set func(a broker.Alarm, on bool), log *slog.Logger) *Watcher {
	free := func(uint64) (uint64, error) { return disk.SystemFS{}.Free(dataDir) }
	return startWatcher(log,
		memoryGauge(limits.Memory, releasing(memory.Resident, releaseMemory), func(on bool) { set(broker.AlarmMemory, on) }),
		diskGauge(limits.DiskFree, free, func(on bool) { set(broker.AlarmDisk, on) }))
}

// startWatcher takes the first readings before it returns, so that a node that starts with too little
// memory or disk blocks even its first publisher.
func startWatcher(log *slog.Logger, gauges ...*gauge) *Watcher {
	ctx, end := context.WithCancel(context.Background())
	w := &Watcher{gauges: gauges, log: log, end: end}
	again := w.check()
	w.done.Go(func() { w.run(ctx, again) })
	return w
}

// run checks the gauges until ctx is done, the first time after the delay again.
func (w *Watcher) run(ctx context.Context, again time.Duration) {
	due := time.NewTimer(again)
	defer due.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-due.C:
			due.Reset(w.check())
		}
	}
}

// check reads each gauge once and returns the time until the next check.
func (w *Watcher) check() (again time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	again = watchInterval
	alarm := false
	for _, g := range w.gauges {
		again = min(again, g.check(w.log))
		alarm = alarm || g.on
	}
	if again == watchInterval && !alarm { // in an alarm, an early reading would skip a release of memory
		return tick.Until(watchInterval)
	}
	return again
}

// SetLimits changes the alarm limits and checks the gauges immediately.
func (w *Watcher) SetLimits(memory, disk uint64) {
	w.mu.Lock()
	for _, g := range w.gauges {
		g.limit = map[string]uint64{"memory": memory, "disk": disk}[g.name]
	}
	w.mu.Unlock()
	w.check()
}

// Stop stops the goroutine and waits for it. The alarms keep their state.
func (w *Watcher) Stop() {
	w.end()
	w.done.Wait()
}

// releasing wraps a function that reads resident memory. Above the limit, and for as long as the alarm
// is on, it makes the runtime return idle pages to the system and reads again. Otherwise memory that Go
// keeps for reuse would hold the alarm on while nothing is queued.
func releasing(read func() (uint64, error), release func()) func(limit uint64) (uint64, error) {
	var next time.Time
	alarm := false
	return func(limit uint64) (uint64, error) {
		used, err := read()
		if began := time.Now(); err == nil && (used > limit || alarm) && !began.Before(next) {
			release()
			next = began.Add(max(releaseInterval, releaseShare*time.Since(began)))
			used, err = read()
		}
		alarm = used > limit || alarm && float64(used) > memoryClearedAt*float64(limit)
		return used, err
	}
}

// releaseMemory returns all unused memory to the system. Pools are emptied only by a second collection.
func releaseMemory() {
	runtime.GC()
	debug.FreeOSMemory()
}
