package mirror

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// failoverStats records how long publishers waited after their queue's leader failed.
type failoverStats struct {
	kinds []string // in order of first occurrence
	waits map[string][]time.Duration
	moves map[string]int  // number of leader changes, by kind
	moved []time.Duration // the waits that involved a leader change
}

func (f *failoverStats) add(kind string, wait time.Duration, moved bool) {
	if f.waits == nil {
		f.waits, f.moves = map[string][]time.Duration{}, map[string]int{}
	}
	if f.waits[kind] == nil {
		f.kinds = append(f.kinds, kind)
	}
	f.waits[kind] = append(f.waits[kind], wait)
	if moved {
		f.moves[kind]++
		f.moved = append(f.moved, wait)
	}
}

func (f *failoverStats) String() string {
	var text strings.Builder
	text.WriteString("| failure of the leader | times | leader changes | p50 | p99 |\n| --- | --- | --- | --- | --- |\n")
	line := func(kind string, moves int, waits []time.Duration) {
		if len(waits) > 0 {
			slices.Sort(waits)
			fmt.Fprintf(&text, "| %s | %d | %d | %.1f s | %.1f s |\n", kind, len(waits), moves, percentile(waits, 50), percentile(waits, 99))
		}
	}
	for _, kind := range f.kinds {
		line(kind, f.moves[kind], f.waits[kind])
	}
	line("all with a leader change", len(f.moved), f.moved)
	return text.String()
}

// percentile returns a percentile of the sorted waits, in seconds.
func percentile(sorted []time.Duration, percent int) float64 {
	return sorted[(len(sorted)*percent+99)/100-1].Seconds()
}
