package soak

import (
	"io/fs"
	"net/http"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"amqpd/test/node"
)

// gauge is something that must not grow.
type gauge struct {
	name    string
	unit    float64
	allowed float64 // growth that is not taken for a leak, in units
	read    func(*node.Node) int64
}

// In a run of 30 minutes, about 3,000 connections, 5,000 channels, 7,000 consumers, 2,500 queues and 300,000 messages
// pass each node between the two windows that growth compares. So a leak of eight bytes per message fails, as does one
// of an object per connection or queue, or of a goroutine or file for one connection in a hundred.
var gauges = []gauge{
	{"live objects", 1, 2500, func(n *node.Node) int64 { _, objects := n.LiveHeap(); return objects }},
	// Reused buffers still reach new peaks, and the index of the Raft log grows by 0.5 MB until its first snapshot, which is later.
	{"live heap, MB", node.MB, 2, func(n *node.Node) int64 { bytes, _ := n.LiveHeap(); return bytes }},
	{"resident memory, MB", node.MB, 8, (*node.Node).RSS},
	{"goroutines", 1, 25, func(n *node.Node) int64 { return int64(n.Goroutines()) }},
	{"open files", 1, 25, func(n *node.Node) int64 { return int64(n.Files()) }},
	// The store's log grows by segments of 64 MB, and keeps some for reuse. It fills several between the windows.
	{"disk, MB", node.MB, 64 + 16, (*node.Node).DiskUsage},
	{"files on disk", 1, 25, filesOnDisk},
}

func filesOnDisk(n *node.Node) (count int64) {
	_ = filepath.WalkDir(n.Data(), func(string, fs.DirEntry, error) error { count++; return nil })
	return count
}

// warmUp is how long a node takes to fill what is bounded: it keeps ten minutes of fine samples for its charts.
const warmUp = 10 * time.Minute

// watch samples each gauge on each node for span, and asks what a console and Prometheus would ask. It returns the
// series by node and gauge.
func (s *soak) watch(span time.Duration) [][][]float64 {
	series := make([][][]float64, len(s.nodes))
	for i := range series {
		series[i] = make([][]float64, len(gauges))
	}
	tick := time.NewTicker(min(span/6, 10*time.Second))
	defer tick.Stop()
	for began := time.Now(); time.Since(began) < span && s.next(tick); {
		for i, n := range s.nodes {
			for g, gauge := range gauges {
				series[i][g] = append(series[i][g], float64(gauge.read(n))/gauge.unit)
			}
			n.Ask(http.MethodGet, "/api/overview", "")
			n.Ask(http.MethodGet, "/api/queues?page=1", "")
			node.Ask(s.t, n.Metrics, http.MethodGet, "/metrics", "")
		}
	}
	return series
}

// levels returns the least value in each sixth of a series. Work in progress only adds to a gauge, and a leak raises its floor.
func levels(series []float64) (floors [6]float64) {
	for i := range floors {
		window := series[i*len(series)/6:][:max(len(series)/6, 1)]
		floors[i] = slices.Min(window)
	}
	return floors
}

// growth returns the rise from the first level after the warm-up, which takes a third of the series, to the last.
func growth(series []float64) float64 {
	l := levels(series)
	return l[5] - l[2]
}

// judge reports the gauges, and fails those that have grown if the run was long enough.
func (s *soak) judge(series [][][]float64, span time.Duration) {
	for g, gauge := range gauges {
		for i := range s.nodes {
			s.t.Logf("node %d, %-20s %7.1f, at most %.1f", i+1, gauge.name, levels(series[i][g]), slices.Max(series[i][g]))
			if growth(series[i][g]) > gauge.allowed && span/3 >= warmUp {
				s.t.Errorf("node %d, %s: grew by more than %v: %.2f", i+1, gauge.name, gauge.allowed, series[i][g])
			}
		}
	}
}

func TestGrowth(t *testing.T) {
	for name, c := range map[string]struct {
		at    func(i int) float64
		leaks bool
	}{
		"a sawtooth":              {func(i int) float64 { return float64(i % 10) }, false},
		"a warm-up":               {func(i int) float64 { return float64(min(i, 60)) }, false},
		"a peak at the end":       {func(i int) float64 { return float64(i / 175 * 100) }, false},
		"a leak under a sawtooth": {func(i int) float64 { return float64(i%10) + float64(i)/50 }, true},
	} {
		var series []float64
		for i := range 180 {
			series = append(series, c.at(i))
		}
		if growth(series) > 1 != c.leaks {
			t.Errorf("%s: the levels are %v", name, levels(series))
		}
	}
}
