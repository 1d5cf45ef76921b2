package age

import (
	"cmp"
	"maps"
	"slices"
	"sync"
)

const (
	lagGroups = 16        // groups of a stream that have a history: those furthest behind
	lagStep   = 30_000    // ms between the points that are kept
	lagPeriod = 3_600_000 // ms of history
)

// Lag is a group's distance from the end of its stream, from the time At until the next Lag.
type Lag struct {
	At       int64
	Messages uint64
	Oldest   int64 // when the first of those arrived; 0 if there is none or that is unknown
}

// Lags holds the history of the groups of the streams that a node leads. The zero value is ready for use.
type Lags struct {
	mu      sync.Mutex
	streams map[uint64]map[string][]Lag // oldest first, and never empty
}

// Record adds the current lags of a stream's groups.
func (l *Lags) Record(id uint64, groups map[string]Lag) {
	names := slices.SortedFunc(maps.Keys(groups), func(a, b string) int {
		return cmp.Or(cmp.Compare(groups[b].Messages, groups[a].Messages), cmp.Compare(a, b))
	})
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(names) == 0 {
		delete(l.streams, id)
		return
	}
	kept := map[string][]Lag{}
	for _, name := range names[:min(len(names), lagGroups)] {
		list, now := l.streams[id][name], groups[name]
		if n := len(list); n > 1 && list[n-1].At/lagStep == now.At/lagStep {
			list = list[:n-1]
		}
		for len(list) > 1 && list[1].At < now.At-lagPeriod {
			list = list[1:]
		}
		kept[name] = append(list, now)
	}
	if l.streams == nil {
		l.streams = map[uint64]map[string][]Lag{}
	}
	l.streams[id] = kept
}

// Streams returns the IDs of the streams that have a history.
func (l *Lags) Streams() []uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Keys(l.streams))
}

// Worst returns the group with the oldest unprocessed message and when that arrived, or 0 if none is behind.
func (l *Lags) Worst(id uint64) (group string, oldest int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for name, list := range l.streams[id] {
		if at := list[len(list)-1].Oldest; at != 0 && (oldest == 0 || at < oldest || at == oldest && name < group) {
			group, oldest = name, at
		}
	}
	return group, oldest
}

// History returns a group's lag up to now, oldest first. Periods without a change are filled in.
func (l *Lags) History(id uint64, group string, now int64) (points []Lag) {
	l.mu.Lock()
	defer l.mu.Unlock()
	list := l.streams[id][group]
	for i, p := range list {
		until := now
		if i+1 < len(list) {
			until = list[i+1].At
		}
		for p.At = max(p.At, (now-lagPeriod)/lagStep*lagStep); p.At < until; p.At += lagStep + Interval.Milliseconds() {
			points = append(points, p)
		}
	}
	return points
}
