package timeseries

import "slices"

// gap is a time without samples, in Unix seconds: between two processes of this node, or while a queue's leader did not
// report. There are samples at both ends.
type gap struct{ From, To int64 }

// maxGaps limits a list of gaps, which a node that keeps crashing would fill. Beyond it the oldest two become one.
const maxGaps = 1000

// gaps is a list that readers share, so it is never modified in place.
type gaps []gap

// cover reports whether Unix time at falls inside a gap.
func (g gaps) cover(at int64) bool {
	return slices.ContainsFunc(g, func(one gap) bool { return one.From < at && at < one.To })
}

// within returns the gaps that overlap a period, so that cover is quick for the many samples of that period.
func (g gaps) within(from, to int64) (some gaps) {
	for _, one := range g {
		if one.From < to && from < one.To {
			some = append(some, one)
		}
	}
	return some
}

// with returns g plus the newest gap, minus the gaps that are older than the longest retention. g must be sorted and
// have no overlaps, and so is the result.
func (g gaps) with(newest gap) gaps {
	oldest := newest.To - weekAge
	g = slices.DeleteFunc(slices.Clone(g), func(old gap) bool { return old.To < oldest })
	for len(g) > 0 && g[len(g)-1].To > newest.From {
		newest.From, g = min(newest.From, g[len(g)-1].From), g[:len(g)-1]
	}
	if newest.To-newest.From <= Interval { // no sample is missing
		return g
	}
	g = append(g, newest)
	if len(g) > maxGaps {
		g[1].From = g[0].From
		return g[1:]
	}
	return g
}
