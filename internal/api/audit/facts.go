package audit

import (
	"context"
	"encoding/json"
)

// Facts are the fields of an action that programs read, such as the timeline. A record's Detail is text for people, and may
// be cut short. The trail stores Facts as JSON in Record.Data, and the audit log does not have them.
type Facts struct {
	// Messages is how many messages the action has removed or moved. It is nil if they were not counted.
	Messages *int64 `json:"messages,omitempty"`
	// Removal is the ID under which the bin has kept those messages, or the lost definitions, if it had room for them.
	Removal string `json:"removal,omitempty"`
	// Definitions is how many definitions the removal had that an undo or an erasure was for.
	Definitions int `json:"definitions,omitempty"`

	Transfer string `json:"transfer,omitempty"` // what a transfer does: "move", "copy", "redrive" or "delete"
	// Destination is the name of the queue or exchange that a move or a copy goes to.
	Destination string `json:"destination,omitempty"`
	Failed      int64  `json:"failed,omitempty"`  // how many messages a transfer could not deliver
	Stopped     bool   `json:"stopped,omitempty"` // whether a transfer was stopped before its end

	// Target is the type of the object that a publish or a transfer goes to: "queue" or "exchange".
	Target string `json:"target,omitempty"`
	Queue  string `json:"queue,omitempty"` // the destination of a binding

	Pattern    string `json:"pattern,omitempty"` // of a policy
	ApplyTo    string `json:"apply_to,omitempty"`
	Priority   string `json:"priority,omitempty"`
	Definition string `json:"definition,omitempty"`

	Queues []QueueFate `json:"queues,omitempty"` // of a failover

	// Operation is the kind of operation that the action is one step of, such as "apply".
	Operation string `json:"operation,omitempty"`
}

// QueueFate says what the loss or the return of a node has meant for one queue.
type QueueFate struct {
	Vhost string `json:"vhost"`
	Name  string `json:"name"`
	Fate  string `json:"fate"`
	To    string `json:"to,omitempty"` // the node that leads a queue that has moved
}

// The values of QueueFate.Fate.
const (
	Moved       = "moved"
	Unavailable = "unavailable"
	Recovered   = "recovered"
)

type factsKey struct{}

// WithFacts returns the context with which to log a record that has facts. Only the trail looks at it.
func WithFacts(ctx context.Context, f *Facts) context.Context {
	return context.WithValue(ctx, factsKey{}, f)
}

// factsIn returns the encoded facts of a context, or "" if it has none.
func factsIn(ctx context.Context) string {
	f, exists := ctx.Value(factsKey{}).(*Facts)
	if !exists {
		return ""
	}
	text, _ := json.Marshal(f) // it has only strings and numbers
	if string(text) == "{}" {
		return ""
	}
	return string(text)
}

// Facts returns the facts of a record that is not an observation.
func (r *Record) Facts() (f Facts) {
	if r.Data == "" {
		return factsInDetail(r)
	}
	_ = json.Unmarshal([]byte(r.Data), &f) // the file has checksums
	return f
}
