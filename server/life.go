package server

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"amqpd/internal/api/audit"
	"amqpd/internal/plumbing/disk"
	"amqpd/store"
)

const (
	// runningName is an empty file in the history directory that exists while the node runs. A node that finds the file
	// at its start has crashed. The file's modification time is the last time at which that node was known to run.
	runningName = "running"
	// touchInterval is how often that time is renewed. Renewing it needs neither a sync nor free space.
	touchInterval = 5 * time.Second
)

// life records the start, the stop and the crashes of the node for the timeline.
type life struct {
	trail   *audit.Trail
	node    string
	marker  string // the path of the file runningName
	log     *slog.Logger
	stopped chan struct{}
}

// beginLife records the node's start, and a crash before it. began is a time before this start has written to the trail.
// The caller must have exclusive use of the data directory.
func beginLife(dataDir string, began time.Time, trail *audit.Trail, node, version string, log *slog.Logger) *life {
	l := &life{trail: trail, node: node, marker: filepath.Join(dataDir, store.HistoryDir, runningName), log: log, stopped: make(chan struct{})}
	start := audit.Record{Time: time.Now(), Action: "node.start", Node: node, Detail: version}
	if left, err := os.Stat(l.marker); err == nil {
		trail.Observe(audit.Record{Time: lastSign(trail, left.ModTime(), began), Action: "node.crash", Node: node})
		start.Reason = "crash"
	}
	trail.Observe(start)
	if err := disk.WriteFile(l.marker, nil, 0o600); err != nil {
		log.Warn("the timeline will not show a crash of this node", "error", err)
	}
	go l.keepTouching()
	return l
}

// lastSign returns the last time at which a crashed node is known to have run. A record may be later than the marker's
// time, and a crash must not appear before what the node did.
func lastSign(trail *audit.Trail, touched, restarted time.Time) time.Time {
	last := touched
	_ = trail.Each(context.Background(), touched, restarted.Truncate(time.Millisecond), func(r *audit.Record) { // without the file, the marker's time has to do
		isSameRun := r.Time.Sub(touched) <= touchInterval // a release that ignores the marker may have run since
		if isSameRun && r.Time.After(last) {
			last = r.Time
		}
	})
	return last.Add(time.Millisecond)
}

func (l *life) keepTouching() {
	ticker := time.NewTicker(touchInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			now := time.Now()
			_ = os.Chtimes(l.marker, now, now) // a failure only makes the time of a crash less exact
		case <-l.stopped:
			return
		}
	}
}

// end records a stop that began at the given time. failure is the error with which the broker stopped, or nil.
func (l *life) end(began time.Time, failure error) {
	close(l.stopped)
	stop := audit.Record{Time: began, Action: "node.stop", Node: l.node}
	if failure != nil {
		stop.Reason = failure.Error()
	}
	l.trail.Observe(stop)
	if err := os.Remove(l.marker); err != nil && !errors.Is(err, fs.ErrNotExist) {
		l.log.Warn("the timeline will show this stop as a crash", "error", err)
	}
}
