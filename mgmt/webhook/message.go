package webhook

import (
	"cmp"
	"fmt"
	"strings"
)

// Finding is a finding as the receiver gets it, with the field names of the HTTP API.
type Finding struct {
	ID       string   `json:"id"`
	Kind     string   `json:"kind"`
	Subject  string   `json:"subject"`
	Severity string   `json:"severity"`
	Vhost    string   `json:"vhost,omitempty"`
	Name     string   `json:"name,omitempty"`
	Node     string   `json:"node,omitempty"`
	User     string   `json:"user,omitempty"`
	Summary  string   `json:"summary"`
	Advice   string   `json:"advice,omitempty"`
	Related  []string `json:"related,omitempty"`
	Since    int64    `json:"since"`
	Count    int      `json:"count,omitempty"` // of the findings in a group

	Heading string `json:"-"` // the kind in words
	Problem string `json:"-"` // shared by findings with one cause; "" stands for ID
	Silent  bool   `json:"-"` // it is not announced, but has not ended either
}

func (f *Finding) problem() string { return cmp.Or(f.Problem, f.ID) }

// title returns the summary with what it is about.
func (f *Finding) title() string {
	if f.Name == "" || f.Vhost == "" || f.Subject == "limit" { // the summary of a limit has both
		return f.Summary
	}
	return fmt.Sprintf("%s in %s: %s", f.Name, f.Vhost, f.Summary)
}

const critical = "critical"

// The events.
const (
	began    = "began"
	worsened = "worsened"
	ended    = "ended"
)

type event struct {
	Event string `json:"event"`
	Finding

	problems []string // for its record
}

// message is the body of a request.
type message struct {
	Text    string  `json:"text"`
	Cluster string  `json:"cluster"`
	Node    string  `json:"node"`
	Events  []event `json:"events"`
	Omitted int     `json:"omitted,omitempty"` // findings beyond maxAnnounced
}

const maxEvents = 200 // in a request

// add appends an event if there is room. Otherwise a later round finds it again.
func (m *message) add(e event) {
	if len(m.Events) < maxEvents {
		m.Events = append(m.Events, e)
	}
}

// How much the text has.
const (
	eventsShown = 10 // and beyond those the first of each kind
	factsShown  = 5  // of one event
)

// describe returns the message for a person in a chat.
func (m *message) describe() string {
	lines := []string{"amqpd cluster " + plain(m.Cluster)}
	more, kinds := m.Omitted, map[string]bool{}
	for i, e := range m.Events {
		if i >= eventsShown && kinds[e.Kind] {
			more++
			continue
		}
		kinds[e.Kind] = true
		state := e.Severity
		if e.Event == ended {
			state = ended
		}
		lines = append(lines, plain("["+state+"] "+e.title()))
		for _, fact := range e.Related[:min(len(e.Related), factsShown)] {
			lines = append(lines, "  "+plain(fact))
		}
		if e.Advice != "" {
			lines = append(lines, "  "+plain(e.Advice))
		}
	}
	if more > 0 {
		lines = append(lines, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(lines, "\n")
}
