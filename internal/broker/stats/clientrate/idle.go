package clientrate

import (
	"cmp"
	"maps"
	"slices"
)

const (
	// IdleAfter is for how many ms a connection without consumers must have moved no message to be idle.
	IdleAfter = 10_000

	riseGap     = 10_000 // ms between two rises that count separately
	maxReported = 64     // origins
)

// Origin is what the connections of one application have in common.
type Origin struct {
	Vhost, User, Host string
	// In a census of channels, these are the name of their connection, and the name that its client has given it.
	Connection, Name string
}

// Idle describes the idle connections of one origin, or the idle channels of one connection. Nodes exchange this
// type, so its fields must not be renamed.
type Idle struct {
	Origin
	Count  int
	Newest int64 // when the last of them was opened

	// Since From, when there were Base, new connections have raised Count on Rises occasions, the last time to Peak at RoseAt.
	From, RoseAt      int64
	Base, Peak, Rises int
}

// IdleCensus is one count of a node's idle connections, or of its idle channels.
type IdleCensus map[Origin]Idle

// Add counts n connections or channels, of which the newest was opened at the given time.
func (c IdleCensus) Add(o Origin, n int, opened int64) {
	c[o] = Idle{Origin: o, Count: c[o].Count + n, Newest: max(c[o].Newest, opened)}
}

// Follow continues the trends of the previous census. A trend ends when a tenth of the connections are used or closed.
func (c IdleCensus) Follow(previous IdleCensus, now int64) {
	for o, counted := range c {
		trend, known := previous[o]
		switch {
		case !known || counted.Count < trend.Peak-trend.Peak/10:
			trend = Idle{Origin: o, From: now, RoseAt: now, Base: counted.Count, Peak: counted.Count}
		case counted.Count > trend.Peak && counted.Newest > max(trend.Newest, trend.From) && now-trend.RoseAt >= riseGap:
			trend.Peak, trend.RoseAt = counted.Count, now
			trend.Rises++
		}
		trend.Count, trend.Newest = counted.Count, counted.Newest
		c[o] = trend
	}
}

// Largest returns the origins that have the most, and among equals the newest.
func (c IdleCensus) Largest() []Idle {
	all := slices.SortedFunc(maps.Values(c), func(a, b Idle) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(b.Newest, a.Newest))
	})
	return slices.Clone(all[:min(len(all), maxReported)])
}
