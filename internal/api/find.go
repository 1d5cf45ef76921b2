package api

import "slices"

// The places in which a search finds a message.
const (
	InQueue  = "queue"
	Delayed  = "delayed" // it waits for its time, in a queue or in a delayed exchange
	InStream = "stream"
	InBin    = "bin"
)

// Matches counts the matches of a search in one place.
type Matches struct {
	Place    string `json:"place"`
	Queue    string `json:"queue"`             // the name of a queue, stream or exchange
	Removal  string `json:"removal,omitempty"` // in the bin
	Messages int64  `json:"messages"`
}

// AddMatches adds a count to a list, in which each place has one item.
func AddMatches(list []Matches, more Matches) []Matches {
	for i, m := range slices.Backward(list) { // the place is usually the last
		if m.Place == more.Place && m.Queue == more.Queue && m.Removal == more.Removal {
			list[i].Messages += more.Messages
			return list
		}
	}
	return append(list, more)
}

// Erased is the result of POST /api/bin/forget/{vhost}.
type Erased struct {
	Erased int64 `json:"erased"`
	// Remaining counts the matches that are still there: in queues and streams, in a deleted stream, or in a removal that the
	// user may read but not change.
	Remaining   []Matches `json:"remaining"`
	NotSearched []string  `json:"not_searched"`
	// Limited means that the user is no administrator, so that there may be matches which the user cannot see.
	Limited bool `json:"limited"`
}

// Shortfall says why a bin or a place that was not searched may still have matches, or returns "".
func (e *Erased) Shortfall() string {
	switch {
	case len(e.NotSearched) > 0:
		return "not every place could be searched"
	case slices.ContainsFunc(e.Remaining, func(m Matches) bool { return m.Place == InBin }):
		return "the bin still has matches: erasing needs the configure and write permissions, and a deleted stream can be erased only as a whole"
	}
	return ""
}
