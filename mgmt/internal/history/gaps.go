package history

import (
	"slices"
	"sort"
)

// gap is the time between the last saved sample of one process and the first sample of the next, in
// Unix seconds. There are samples at both ends.
type gap struct{ From, To int64 }

// gaps is sorted and has no overlaps. Readers share the slice, so it is never modified in place.
type gaps []gap

// cover reports whether Unix time at falls inside a gap.
func (g gaps) cover(at int64) bool {
	i := sort.Search(len(g), func(i int) bool { return g[i].To > at })
	return i < len(g) && g[i].From < at
}

// with returns g plus the newest gap, minus the gaps that are older than the longest retention.
func (g gaps) with(newest gap) gaps {
	oldest := newest.To - retainGlobal[len(retainGlobal)-1].age
	g = slices.DeleteFunc(slices.Clone(g), func(old gap) bool { return old.To < oldest })
	for len(g) > 0 && g[len(g)-1].To > newest.From {
		newest.From, g = min(newest.From, g[len(g)-1].From), g[:len(g)-1]
	}
	if newest.To-newest.From <= Interval { // no sample is missing
		return g
	}
	return append(g, newest)
}
