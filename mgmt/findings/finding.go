package findings

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
)

// Severity says how urgent a finding is.
type Severity uint8

// The severities, from the least urgent.
const (
	Info     Severity = iota // worth knowing, and maybe intended
	Warning                  // will do harm if it lasts
	Critical                 // clients are stopped, or messages are lost
)

// String returns the severity's name in the API.
func (s Severity) String() string { return [...]string{"info", "warning", "critical"}[s] }

// MarshalText implements encoding.TextMarshaler.
func (s Severity) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// Kind is what the findings of one rule have in common.
type Kind struct {
	Code    string `json:"kind"`    // its name in the API and the metrics
	Subject string `json:"subject"` // what its findings are about: "queue", "node" and so on
	Heading string `json:"heading"` // above a list of them
	Label   string `json:"label"`   // beside the subject in a list
	Manual  string `json:"manual"`  // the section of the manual that says what to do

	rank int // orders the kinds within a severity; the higher, the more urgent
}

// Key identifies a finding for as long as it lasts, and is the same on all nodes. Vhost and User also decide who may
// see it.
type Key struct {
	*Kind
	Vhost string `json:"vhost,omitempty"`
	Name  string `json:"name,omitempty"`
	Node  string `json:"node,omitempty"`
	User  string `json:"user,omitempty"`

	detail string // tells apart findings that agree in all else
}

// ID returns the key as a short text.
func (k Key) ID() string {
	sum := sha256.Sum256([]byte(strings.Join([]string{k.Code, k.Vhost, k.Name, k.Node, k.User, k.detail}, "\x00")))
	return hex.EncodeToString(sum[:8])
}

// Fact is an observation that belongs beside a finding.
type Fact struct {
	Text string // a sentence
	User string // whose clients it describes, if any; other users may not see it unless they monitor
}

// MarshalText implements encoding.TextMarshaler.
func (f Fact) MarshalText() ([]byte, error) { return []byte(f.Text), nil }

// Finding is one thing that is wrong.
type Finding struct {
	Key
	Severity Severity `json:"severity"`
	Summary  string   `json:"summary"` // what was observed, without a full stop
	Advice   string   `json:"advice"`  // sentences; empty if the evidence supports none
	Related  []Fact   `json:"related,omitempty"`
	// Clients names the queue's connections that are worth a look: "holders", "getters", "consumers", "publishers"
	// or "slowest".
	Clients  string `json:"clients,omitempty"`
	Messages int    `json:"messages,omitempty"` // in the queue

	Since      int64 `json:"since"`                 // when it began, as far as this node knows, in Unix ms
	MutedUntil int64 `json:"muted_until,omitempty"` // Unix ms
	// Consequence is set if another finding is the cause, as a node that is down is for its queues. It is listed, but
	// neither counted nor announced.
	Consequence bool `json:"consequence,omitempty"`

	lacksNode      bool   // it ends when a node is back
	atRest         bool   // it does not get worse
	mayBeAbandoned bool   // its queue has no consumers, and nothing will delete it
	troubledQueue  string // the queue whose backlog or loss it explains or follows from, or ""
	publicAdvice   string // Advice without the names that not every viewer may see
	publicSummary  string // likewise, if culprit is set
	culprit        string // the user of the client that Summary or Advice names, or ""
	unmatchedKey   string // see UnmatchedKey
}

// Problem returns an ID that the finding shares with its causes and effects on the same queue, or else its own ID. A muted
// finding stands alone, so that it keeps no other open.
func (f *Finding) Problem() string {
	if f.troubledQueue == "" || f.MutedUntil != 0 {
		return f.ID()
	}
	return Key{Kind: kindGrowing, Vhost: f.Vhost, Name: f.troubledQueue, detail: "problem"}.ID()
}

// Public is a finding as the API and the webhook show it.
type Public struct {
	ID string `json:"id"`
	*Finding
}

// Public returns the finding with its ID.
func (f *Finding) Public() Public { return Public{f.ID(), f} }

// Report is the result of one check. It does not change once it is published.
type Report struct {
	At       int64     // Unix ms
	Findings []Finding // the most urgent first
	// Partial is set if a running node has not answered, so that an absent finding may not have ended.
	Partial bool
}
