package replication

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// outcome is what clients saw of one failure.
type outcome struct {
	kind    string
	wait    time.Duration // until confirms resumed
	moved   bool          // the queue's leader changed
	ledRaft bool          // the node that failed was the Raft leader
	stalls  [exposures]stall
	took    time.Duration // of the test's time, with repair and checks
}

// outcomes lists the failures of a run.
type outcomes []outcome

func (all outcomes) where(keep func(outcome) bool) outcomes {
	return slices.DeleteFunc(slices.Clone(all), func(o outcome) bool { return !keep(o) })
}

func (all outcomes) moved() outcomes { return all.where(func(o outcome) bool { return o.moved }) }

func (all outcomes) String() string {
	var text strings.Builder
	text.WriteString("| failure of the leader | times | leader changes | confirms resume: median | p99 " +
		"| longest stall: healthy queues | with a sick mirror | binding | test time |\n" + strings.Repeat("| --- ", 9) + "|\n")
	kinds := map[string]outcomes{}
	for _, o := range all {
		kinds[o.kind] = append(kinds[o.kind], o)
	}
	for _, kind := range slices.Sorted(maps.Keys(kinds)) {
		text.WriteString(kinds[kind].row(kind))
		if led := kinds[kind].where(func(o outcome) bool { return o.ledRaft }); kind == killed && len(led) > 0 {
			text.WriteString(led.row(kind + ", of the Raft leader"))
			text.WriteString(kinds[kind].where(func(o outcome) bool { return !o.ledRaft }).row(kind + ", of another node"))
		}
	}
	text.WriteString(all.moved().row("all with a leader change"))
	return text.String()
}

// row returns a line of the table, or "" if there are no outcomes.
func (all outcomes) row(name string) string {
	if len(all) == 0 {
		return ""
	}
	var waits []time.Duration
	var took time.Duration
	for _, o := range all {
		waits, took = append(waits, o.wait), took+o.took
	}
	slices.Sort(waits)
	text := fmt.Sprintf("| %s | %d | %d | %.2f s | %.2f s |", name, len(all), len(all.moved()), percentile(waits, 50), percentile(waits, 99))
	for e := range exposures {
		if s := all.longest(e); s.who == nil {
			text += " no client |"
		} else {
			text += fmt.Sprintf(" %.2f s |", s.took.Seconds())
		}
	}
	return text + fmt.Sprintf(" %.0f s |\n", took.Seconds())
}

// longest returns the longest stall of the bystanders with an exposure.
func (all outcomes) longest(e exposure) (longest stall) {
	for _, o := range all {
		if o.stalls[e].took > longest.took {
			longest = o.stalls[e]
		}
	}
	return longest
}

// percentile returns a percentile of the sorted waits, in seconds.
func percentile(sorted []time.Duration, percent int) float64 {
	return sorted[(len(sorted)*percent+99)/100-1].Seconds()
}
