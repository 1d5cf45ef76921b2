package standbyreport

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
)

const (
	// Every is the time between two reports of a standby whose state does not change.
	Every = time.Minute
	// Silence is the time without a report after which a standby is missed. The alert AmqpdStandbyBehind in
	// packaging/alerts.yml allows the same time beyond two intervals.
	Silence = 3 * Every
	// MostStandbys limits the records of a cluster. A standby that loses its directory at each start has a new ID each time.
	MostStandbys = 16
	// MostQueues limits each list of queues in a report. A list of that length may be incomplete.
	MostQueues = 10

	longestText    = 1000
	longestPattern = 4096
	longestAge     = 100 * 365 * 24 * 60 * 60 * 1000 // ms; sums of ages must not overflow a time.Duration
)

// The names, after "amqpd_", of the metrics that both the standby and its primary serve, so that the same alerts work on both.
const (
	MetricPointTime = "standby_point_timestamp_seconds"
	MetricInterval  = "standby_interval_seconds"
	MetricLacking   = "standby_lacking_messages"
	MetricFailing   = "standby_failing"
)

// Report is what a standby says about itself. All durations are in milliseconds.
type Report struct {
	Name     string `json:"name"` // the standby's host
	Dir      string `json:"dir"`
	Interval int64  `json:"interval"`
	Keep     int64  `json:"keep"`
	Exclude  string `json:"exclude,omitempty"`

	HasPoint bool  `json:"has_point"`
	PointAge int64 `json:"point_age"` // since the round of the last complete point began, or else since the standby started

	Lacking int64   `json:"lacking"`               // the messages that the last round has not brought
	Behind  []Queue `json:"behind,omitempty"`      // the queues that lack most
	Stale   []Queue `json:"stale,omitempty"`       // the queues that keep an earlier copy, because their node is down
	More    int     `json:"more_queues,omitempty"` // how many further queues would be in Behind or Stale without MostQueues
	Error   string  `json:"error,omitempty"`       // why rounds or the upkeep of the directory fail now
	Lost    string  `json:"lost,omitempty"`        // the points that damage has cost since the standby started
	Ended   bool    `json:"ended,omitempty"`       // the standby was told to stop, and this is its last report
}

// Queue names a queue whose copy is not current.
type Queue struct {
	Vhost   string `json:"vhost"`
	Name    string `json:"name"`
	Lacking int64  `json:"lacking,omitempty"`
}

var validID = regexp.MustCompile(`^[0-9A-Za-z]{1,64}$`)

// Check returns an error if a standby cannot have sent the report with that ID.
func (r *Report) Check(id string) error {
	switch {
	case !validID.MatchString(id):
		return errors.New("the ID of a standby has up to 64 letters and digits")
	case r.Name == "":
		return errors.New("name is missing")
	case min(r.Interval, r.Keep, r.PointAge, r.Lacking, int64(r.More)) < 0:
		return errors.New("a number is negative")
	case max(r.Interval, r.Keep, r.PointAge) > longestAge:
		return errors.New("a duration is longer than 100 years")
	case len(r.Exclude) > longestPattern:
		return fmt.Errorf("exclude is longer than %d bytes", longestPattern)
	}
	if _, err := regexp.Compile(r.Exclude); err != nil {
		return fmt.Errorf("exclude: %w", err)
	}
	return nil
}

// Record is a report as the primary stores it.
type Record struct {
	Report
	ID       string `json:"id"`
	Received int64  `json:"received"` // Unix ms, by the clock of the node that received the report
}

// NewRecord returns the record of a report that has passed Check. Every node keeps the record in memory, so long texts are cut.
func NewRecord(id string, r Report, now int64) Record {
	for _, text := range []*string{&r.Name, &r.Dir, &r.Error, &r.Lost} {
		*text = amqp.Cut(*text, longestText)
	}
	r.More += max(len(r.Behind)-MostQueues, 0) + max(len(r.Stale)-MostQueues, 0)
	r.Behind, r.Stale = shortened(r.Behind), shortened(r.Stale)
	return Record{Report: r, ID: id, Received: now}
}

func shortened(queues []Queue) (short []Queue) {
	for _, q := range queues[:min(len(queues), MostQueues)] {
		short = append(short, Queue{amqp.Cut(q.Vhost, longestText), amqp.Cut(q.Name, longestText), q.Lacking})
	}
	return short
}

// Records returns the records of a cluster's standbys, ordered by name.
func Records(v *meta.View) []Record {
	byID := meta.FindingRecords[Record](v, meta.StandbyPrefix)
	// An administrator can write any value into the global parameter.
	maps.DeleteFunc(byID, func(id string, r Record) bool { return r.ID != id || r.Check(id) != nil })
	return slices.SortedFunc(maps.Values(byID), func(a, b Record) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.ID, b.ID))
	})
}

// Parameter returns the name of the global parameter that holds the record.
func (r *Record) Parameter() string { return meta.StandbyPrefix + r.ID }

// PointTime returns when the round of the last complete point began, in Unix ms by the primary's clock, or 0 without a point.
func (r *Record) PointTime() int64 {
	if !r.HasPoint {
		return 0
	}
	return r.Received - r.PointAge
}

// State says in one word how a standby does.
type State string

// The states.
const (
	Current State = "current" // the last round has brought everything, and the last complete point is recent
	Copying State = "copying" // there is no complete point yet
	Behind  State = "behind"  // the copy lacks messages, or the last complete point is old
	Failing State = "failing" // the standby reports an error
	Stopped State = "stopped" // the standby has said that it ends
	Silent  State = "silent"  // the standby has not reported for Silence
)

// State returns the state of the standby when it sent the report.
func (r *Report) State() State {
	switch {
	case r.Ended:
		return Stopped
	case r.Error != "":
		return Failing
	case !r.HasPoint:
		return Copying
	case r.Lacking > 0 || r.IsLate():
		return Behind
	}
	return Current
}

// IsLate reports whether the standby has been without a new complete point for longer than a short flood or a failover explains.
func (r *Report) IsLate() bool { return r.PointAge > 2*r.Interval+Silence.Milliseconds() }

// IsOverdue reports whether the standby has missed several reports. now is in Unix ms.
func (r *Record) IsOverdue(now int64) bool { return now-r.Received > Silence.Milliseconds() }

// StateAt returns the state of the standby at a time in Unix ms.
func (r *Record) StateAt(now int64) State {
	if r.IsOverdue(now) && !r.Ended {
		return Silent
	}
	return r.State()
}

// Shown is a standby as GET /api/standbys shows it.
type Shown struct {
	Record
	State     State `json:"state"`
	ReportAge int64 `json:"report_age"` // ms since the report, so that a reader needs no clock either
}

// Show returns the record with what follows from it at a time in Unix ms. A standby with stale queues is shown as behind.
// StateAt ignores those queues, because the standby can still undo the loss of any other.
func (r *Record) Show(now int64) Shown {
	state := r.StateAt(now)
	if state == Current && len(r.Stale) > 0 {
		state = Behind
	}
	return Shown{*r, state, max(now-r.Received, 0)}
}
