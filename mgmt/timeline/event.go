package timeline

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
)

// The severities of events, which are those of findings.
const (
	info     = "info"
	warning  = "warning"
	critical = "critical"
)

// Event is one line of the timeline, as the API shows it.
type Event struct {
	ID         string `json:"id"`
	Timestamp  int64  `json:"timestamp"` // Unix ms
	Kind       string `json:"kind"`      // such as "queue.purge", "alarm.memory" or "finding.no_consumers"
	Severity   string `json:"severity"`
	Vhost      string `json:"vhost"`
	ObjectType string `json:"object_type"`
	Object     string `json:"object"`
	Node       string `json:"node"` // that the event is about
	User       string `json:"user"`
	Text       string `json:"text"` // one sentence

	Detail   string   `json:"detail,omitempty"`   // the evidence, or the new values
	Messages *int64   `json:"messages,omitempty"` // that a purge, a deletion or a transfer has taken
	Removal  string   `json:"removal,omitempty"`  // the ID under which the bin may keep those, or the former definitions
	Phase    string   `json:"phase,omitempty"`    // of a finding: "begin", "worse" or "end"
	Since    int64    `json:"since,omitempty"`    // when a finding that ends began, in Unix ms
	Routine  bool     `json:"routine,omitempty"`  // it happens all the time in a healthy cluster
	Copies   []string `json:"copies,omitempty"`   // the IDs under which other nodes have recorded the event
}

// Position is the place of a record in the timeline. Its text is both an event's ID and a cursor.
type Position struct {
	Time     int64 // Unix ms
	Record   uint64
	Recorder string // the name of the node that has the record
}

// String returns the text that ParsePosition reads.
func (p Position) String() string { return fmt.Sprintf("%d-%d-%s", p.Time, p.Record, p.Recorder) }

// ParsePosition reads a cursor.
func ParsePosition(text string) (p Position, valid bool) {
	parts := strings.SplitN(text, "-", 3)
	if len(parts) != 3 {
		return p, false
	}
	at, badTime := strconv.ParseInt(parts[0], 10, 64)
	record, badRecord := strconv.ParseUint(parts[1], 10, 64)
	return Position{at, record, parts[2]}, badTime == nil && badRecord == nil
}

// compare is negative if p is earlier than other.
func (p Position) compare(other Position) int {
	if p.Time != other.Time {
		return cmp.Compare(p.Time, other.Time)
	}
	return cmp.Or(cmp.Compare(p.Recorder, other.Recorder), cmp.Compare(p.Record, other.Record))
}

// later returns the later of two positions.
func later(a, b Position) Position {
	if a.compare(b) < 0 {
		return b
	}
	return a
}
