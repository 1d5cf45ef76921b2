package timeline

import (
	"encoding/json"
	"strings"

	"amqpd/internal/api/audit"
)

// The functions in this file run for every record of a period, so they decode the facts of a record only
// if its action needs that.

// noun returns the first word of an action or a kind.
func noun(action string) string {
	first, _, _ := strings.Cut(action, ".")
	return first
}

// isFinding tells a record of the Recorder from the muting of a finding, whose action has the same prefix.
func isFinding(r *audit.Record) bool {
	return r.Data != "" && strings.HasPrefix(r.Action, findingPrefix)
}

// endsDeletion reports whether a record is the end of the finding that a queue was deleted automatically. The node has then
// only stopped telling of the deletion, and the queue is still gone.
func endsDeletion(r *audit.Record) bool {
	var n note
	return r.Action == findingPrefix+"queue_deleted" && json.Unmarshal([]byte(r.Data), &n) == nil && n.Phase == phaseEnd
}

func isFailover(r *audit.Record) bool { return strings.HasPrefix(r.Action, "failover.") }

// isRefusal tells a client that was turned away from a job that failed. The audit trail has the same outcome for both.
func isRefusal(r *audit.Record) bool {
	return r.Outcome == "refused" && r.Action != "backup" && r.Action != "transfer.end"
}

// isBulkDeletion reports whether a record is the beginning or the end of a transfer that deletes the matches.
func isBulkDeletion(r *audit.Record) bool {
	return noun(r.Action) == "transfer" && r.Facts().Transfer == "delete"
}

// isByHand reports whether a person or a script has acted, as opposed to an application or the node.
func isByHand(r *audit.Record) bool { return r.Via == "http" || r.Via == "socket" }

func kindOf(r *audit.Record) string {
	switch {
	case r.Action == findingPrefix+"memory_alarm":
		return "alarm.memory"
	case r.Action == findingPrefix+"disk_alarm":
		return "alarm.disk"
	case isRefusal(r):
		return "refused." + noun(r.Action)
	}
	return r.Action
}

// objectType says what kind of thing the object of a record is.
func objectType(r *audit.Record) string {
	if isFinding(r) {
		return r.Via
	}
	switch first := noun(r.Action); first {
	case "message":
		if r.Facts().Target == "exchange" {
			return "exchange"
		}
		return "queue"
	case "messages", "transfer", "stream":
		return "queue"
	case "bin":
		return r.Facts().Target
	case "binding":
		return "exchange"
	case "failover":
		return "node"
	case "login", "logout", "permission", "topic-permission", "user-limit":
		return "user"
	case "vhost-limit":
		return "vhost"
	default:
		return first
	}
}

// nodeOf returns the node that a record is about, or "".
func nodeOf(r *audit.Record) string {
	if r.Node == "" && !isFinding(r) && objectType(r) == "node" {
		return r.Object
	}
	return r.Node
}

// losesMessages reports whether a record is a purge or a deletion that has met messages.
func losesMessages(r *audit.Record) bool {
	if !destructive[r.Action] {
		return false
	}
	n := r.Facts().Messages
	return n != nil && *n > 0
}

// isAboutKeptDefinitions reports whether a record is the undo, the erasure or the eviction of a change of the definitions.
func isAboutKeptDefinitions(r *audit.Record) bool {
	return noun(r.Action) == "bin" && r.Facts().Target == "definitions"
}

// losesDefinitions reports whether definitions have left the bin without an undo.
func losesDefinitions(r *audit.Record) bool {
	return destructive[r.Action] && isAboutKeptDefinitions(r)
}

// The broker keeps its own records as parameters, such as those of an import or of a standby.
const (
	internalPrefix  = "internal_"
	ownershipDetail = "component=internal_checked"
)

// isBookkeeping reports whether a record is about a parameter that the broker and its commands keep for themselves.
// Such a record means nothing to a user, and stays in the audit trail.
func isBookkeeping(r *audit.Record) bool {
	switch noun(r.Action) {
	case "global-parameter":
		return strings.HasPrefix(r.Object, internalPrefix) && r.Object != "internal_cluster_id"
	case "parameter":
		return r.Detail == ownershipDetail
	}
	return false
}

// isStep reports whether a record is one step of an operation, such as a restore, that has a record of its own. A deletion
// or a purge is an event even then.
func isStep(r *audit.Record) bool {
	return r.Data != "" && !isFinding(r) && !destructive[r.Action] && r.Facts().Operation != ""
}

// isRoutine reports whether a healthy cluster has such records all the time.
func isRoutine(r *audit.Record) bool {
	switch {
	case isFinding(r):
		return r.Severity == info && r.Action != findingPrefix+"losing" // a limit that drops messages may be a mistake
	case isFailover(r):
		return r.Action == "failover.restarted" && r.Detail == "" // the node's own record of its start says more
	case r.Outcome == "refused":
		return isRefusal(r)
	case losesMessages(r), losesDefinitions(r):
		return false
	case r.Via == "node":
		return true
	case isBulkDeletion(r): // after a crash, its beginning is its only record
		return false
	}
	switch r.Action {
	case "login", "logout", "queue.put", "exchange.put", "binding.put", "message.publish", "message.consume", "trace.start",
		"definitions.export", "backup", "backup.increment", "transfer.begin":
		return true
	case "queue.delete", "queue.purge", "exchange.delete", "binding.delete":
		return !isByHand(r)
	}
	return false
}
