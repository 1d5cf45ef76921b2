package api

import (
	"encoding/json"
	"fmt"
	"time"
)

// The cluster stores a Closure among its definitions, GET /api/closed returns it, and commands and findings explain it to the operator.

// MaxClosureReason is the longest reason that an operator may give, in bytes.
const MaxClosureReason = 1000

// Closure says whether a cluster is closed. The zero value is an open cluster.
type Closure struct {
	Closed bool      `json:"closed"`
	Reason string    `json:"reason"`         // may be empty
	User   string    `json:"user"`           // who gave the reason
	Since  time.Time `json:"since,omitzero"` // closing a closed cluster does not change it
}

// ParseClosure reads a stored record, which is nil while the cluster is open. A record that cannot be read still means closed.
func ParseClosure(record []byte) (s Closure) {
	_ = json.Unmarshal(record, &s)
	s.Closed = record != nil
	return s
}

// Record returns the form in which the cluster stores s.
func (s Closure) Record() []byte {
	record, _ := json.Marshal(s) // it fails only for a year above 9999
	return record
}

// Origin says who closed the cluster, when and why, in words that can follow "closed".
func (s Closure) Origin() string {
	text := fmt.Sprintf("by %q since %s", s.User, s.Since.UTC().Format(time.RFC3339))
	if s.Reason != "" {
		text += fmt.Sprintf(", with the reason %q", s.Reason)
	}
	return text
}
