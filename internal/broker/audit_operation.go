package broker

import (
	"log/slog"
	"sync"

	"amqpd/internal/api/audit"
)

// An Operation is something that a person has asked for once, and that takes many changes, such as amqpd apply or a restore.
// The audit trail has each change, and the timeline has one line for all of them.
type Operation struct {
	Kind string // "apply", "restore", "promote" and so on
	Name string // of what it works from, such as an archive; may be empty
	// ID is the same in all requests of one run. The first change with an ID also writes the operation's own entry. Without an
	// ID, the caller writes that entry.
	ID string
}

// mostOperations is the number of IDs that a node remembers. An operation whose ID is forgotten gets a second entry.
const mostOperations = 256

// operationsSeen has the operations that have their entry in this node's audit trail.
type operationsSeen struct {
	mu  sync.Mutex
	ids map[[2]string]bool // by user and ID
}

// isFirst notes an operation, and reports whether it is new.
func (s *operationsSeen) isFirst(user, id string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := [2]string{user, id}
	if s.ids[key] {
		return false
	}
	if s.ids == nil || len(s.ids) == mostOperations {
		s.ids = map[[2]string]bool{}
	}
	s.ids[key] = true
	return true
}

// auditOperation writes the entry of the operation that who is carrying out, unless it has one already.
func (b *Broker) auditOperation(who Actor) {
	operation := who.Operation
	if operation.ID == "" || !b.definitions.operations.isFirst(who.User, operation.ID) {
		return
	}
	facts := audit.Facts{Removal: who.RemovalID()}
	who.Operation = Operation{}
	b.audit(slog.LevelInfo, AuditEvent{Actor: who, Action: "operation." + operation.Kind, Object: operation.Name, Facts: facts})
}
