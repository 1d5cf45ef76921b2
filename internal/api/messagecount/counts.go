package messagecount

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

// What messages can be counted by. ByHeader is followed by the name of a header.
const (
	ByDeath      = "death"
	ByRoutingKey = "routing_key"
	ByHeader     = "header:"
)

const (
	maxGroups = 4
	// A group counts the values that it meets first, until it has maxValues of them or their texts take maxBytes. It never
	// replaces a value, so every count that it reports is exact.
	maxValues = 10_000
	maxBytes  = 1 << 20
	// maxValueBytes keeps a value short enough to be used in a condition.
	maxValueBytes = 2048
	// maxReported is the number of values that a report lists for each group.
	maxReported = 100
)

// Key is a value by which messages are counted.
type Key struct {
	Value string `json:"value"`           // the routing key, the header's value, or the reason of death
	Queue string `json:"queue,omitempty"` // with a reason of death, the queue that gave the message up
}

// Progress says how far a count has come.
type Progress struct {
	Total      int64 `json:"total"` // messages in the queue when the count began
	Examined   int64 `json:"examined"`
	Matched    int64 `json:"matched"`
	Unreadable int64 `json:"unreadable"` // damaged on disk, and therefore in no other count but Examined
	Done       bool  `json:"done"`
}

// Counts is the state of one count.
type Counts struct {
	Progress
	Groups []*Group
}

// Group counts the matching messages in one way.
type Group struct {
	By      string
	Missing int64 // messages that have no such value

	values    map[Key]*int64
	bytes     int
	uncounted int64 // messages whose value has no entry in values
}

// New returns empty counts with one group for each element of by.
func New(by []string) (*Counts, error) {
	if len(by) > maxGroups {
		return nil, fmt.Errorf("messages can be counted in at most %d ways at once", maxGroups)
	}
	c := new(Counts)
	for _, way := range by {
		name, isHeader := strings.CutPrefix(way, ByHeader)
		if way != ByDeath && way != ByRoutingKey && (!isHeader || name == "" || len(name) > 255) {
			return nil, fmt.Errorf("messages cannot be counted by %.64q; use death, routing_key or header:NAME", way)
		}
		c.Groups = append(c.Groups, &Group{By: way, values: map[Key]*int64{}})
	}
	return c, nil
}

// Add counts one message that has the given value.
func (g *Group) Add(k Key) {
	if n := g.values[k]; n != nil {
		*n++
		return
	}
	size := len(k.Value) + len(k.Queue)
	fits := len(g.values) < maxValues && size <= maxValueBytes && g.bytes+size <= maxBytes
	if !fits || !utf8.ValidString(k.Value) || !utf8.ValidString(k.Queue) {
		g.uncounted++
		return
	}
	g.bytes += size
	g.values[Key{strings.Clone(k.Value), strings.Clone(k.Queue)}] = new(int64(1)) // k may point into a large header
}

// Report is the JSON form of Counts.
type Report struct {
	Progress
	Groups []GroupReport `json:"groups"`
	Error  string        `json:"error,omitempty"` // why the count has ended early
}

// GroupReport is the JSON form of a Group. Each matching message is in exactly one of its counts.
type GroupReport struct {
	By      string `json:"by"`
	Values  []Row  `json:"values"` // the most frequent first
	Missing int64  `json:"missing"`
	Rarer   int64  `json:"rarer"` // messages whose value is no more frequent than the last of Values
	// Uncounted is the number of messages whose value was too long, was not text, or first occurred when the group was full.
	Uncounted int64 `json:"uncounted"`
}

// Row is the exact number of examined messages that match and have one value.
type Row struct {
	Key
	Messages int64 `json:"messages"`
}

// Report returns the counts so far.
func (c *Counts) Report() Report {
	report := Report{Progress: c.Progress, Groups: []GroupReport{}}
	for _, g := range c.Groups {
		rows := make([]Row, 0, len(g.values))
		for k, n := range g.values {
			rows = append(rows, Row{k, *n})
		}
		slices.SortFunc(rows, func(a, b Row) int {
			return cmp.Or(cmp.Compare(b.Messages, a.Messages), cmp.Compare(a.Value, b.Value), cmp.Compare(a.Queue, b.Queue))
		})
		r := GroupReport{By: g.By, Values: rows[:min(len(rows), maxReported)], Missing: g.Missing, Uncounted: g.uncounted}
		for _, row := range rows[len(r.Values):] {
			r.Rarer += row.Messages
		}
		report.Groups = append(report.Groups, r)
	}
	return report
}
