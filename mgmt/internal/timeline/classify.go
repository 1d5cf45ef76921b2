package timeline

import (
	"strconv"
	"strings"

	"amqpd/audit"
)

// The functions in this file run for every record of a period, so they decode nothing.

// noun returns the first word of an action or a kind.
func noun(action string) string {
	first, _, _ := strings.Cut(action, ".")
	return first
}

// isFinding tells a record of the Recorder from the muting of a finding, whose action has the same prefix.
func isFinding(r *audit.Record) bool {
	return r.Data != "" && strings.HasPrefix(r.Action, findingPrefix)
}

func isFailover(r *audit.Record) bool { return strings.HasPrefix(r.Action, "failover.") }

// isRefusal tells a client that was turned away from a job that failed. The audit trail has the same outcome for both.
func isRefusal(r *audit.Record) bool {
	return r.Outcome == "refused" && r.Action != "backup" && r.Action != "transfer.end"
}

// isBulkDeletion reports whether a record is the beginning or the end of a transfer that deletes the matches.
func isBulkDeletion(r *audit.Record) bool {
	return noun(r.Action) == "transfer" && field(r.Detail, "action") == "delete"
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
		if r.Detail == "to=exchange" {
			return "exchange"
		}
		return "queue"
	case "messages", "transfer", "stream":
		return "queue"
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

// isRoutine reports whether a healthy cluster has such records all the time.
func isRoutine(r *audit.Record) bool {
	switch {
	case isFinding(r):
		return r.Severity == info && r.Action != findingPrefix+"losing" // a limit that drops messages may be a mistake
	case isFailover(r):
		return r.Action != "failover.down" && r.Detail == "" // the node's own record of its start says more
	case r.Outcome == "refused":
		return isRefusal(r)
	case r.Via == "node":
		return true
	case isBulkDeletion(r): // after a crash, its beginning is its only record
		return false
	}
	switch r.Action {
	case "login", "logout", "queue.put", "exchange.put", "binding.put", "message.publish", "message.consume", "trace.start",
		"definitions.export", "backup", "backup.increment", "transfer.begin":
		return true
	case "queue.delete", "exchange.delete", "binding.delete":
		return !isByHand(r)
	case "queue.purge":
		return !isByHand(r) && r.Detail == "messages=0"
	}
	return false
}

// field returns the value of a key in the detail of a record, which consists of pairs such as key=7 and key="a b".
func field(detail, key string) string {
	for detail != "" {
		name, rest, _ := strings.Cut(detail, "=")
		value, after, _ := strings.Cut(rest, " ")
		if strings.HasPrefix(rest, `"`) {
			quoted, _ := strconv.QuotedPrefix(rest) // "" if the detail was cut short
			value, _ = strconv.Unquote(quoted)
			after = strings.TrimPrefix(rest[len(quoted):], " ")
		}
		if name == key {
			return value
		}
		detail = after
	}
	return ""
}
