package closure

import (
	"encoding/json"
	"fmt"
	"time"
)

// MaxReason is the longest reason that an operator may give, in bytes.
const MaxReason = 1000

// State says whether a cluster is closed. The zero value is an open cluster.
type State struct {
	Closed bool      `json:"closed"`
	Reason string    `json:"reason"`         // may be empty
	User   string    `json:"user"`           // who gave the reason
	Since  time.Time `json:"since,omitzero"` // closing a closed cluster does not change it
}

// Parse reads a stored record, which is nil while the cluster is open. A record that cannot be read still means closed.
func Parse(record []byte) (s State) {
	_ = json.Unmarshal(record, &s)
	s.Closed = record != nil
	return s
}

// Record returns the form in which the cluster stores s.
func (s State) Record() []byte {
	record, _ := json.Marshal(s) // it fails only for a year above 9999
	return record
}

// Origin says who closed the cluster, when and why, in words that can follow "closed".
func (s State) Origin() string {
	text := fmt.Sprintf("by %q since %s", s.User, s.Since.UTC().Format(time.RFC3339))
	if s.Reason != "" {
		text += fmt.Sprintf(", with the reason %q", s.Reason)
	}
	return text
}
