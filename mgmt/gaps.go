package mgmt

import (
	"slices"
	"sort"
)

// gap is the time between the last saved sample of one process and the first of the next, in unix
// seconds. Both ends have samples.
type gap struct{ From, To int64 }

// gaps are in ascending order and do not overlap. Readers share them, so they are never changed in place.
type gaps []gap

// cover reports whether nothing is known of unix second at.
func (g gaps) cover(at int64) bool {
	i := sort.Search(len(g), func(i int) bool { return g[i].To > at })
	return i < len(g) && g[i].From < at
}

// with returns g with the newest gap, and without those that no span reaches any more.
func (g gaps) with(newest gap) gaps {
	oldest := newest.To - retainGlobal[len(retainGlobal)-1].age
	g = slices.DeleteFunc(slices.Clone(g), func(old gap) bool { return old.To < oldest })
	for len(g) > 0 && g[len(g)-1].To > newest.From {
		newest.From, g = min(newest.From, g[len(g)-1].From), g[:len(g)-1]
	}
	if newest.To-newest.From <= tick { // no sample is missing
		return g
	}
	return append(g, newest)
}
