package timeline

import (
	"cmp"
	"encoding/json"
	"strings"
	"time"

	"amqpd/internal/api/audit"
	"amqpd/internal/plumbing/terminal"
)

// describe puts a record into words for a viewer who sees it.
func (f *filter) describe(r *audit.Record, at Position) Entry {
	v := f.viewer
	e := Entry{At: at, Event: Event{
		ID: at.String(), Timestamp: at.Time, Kind: kindOf(r), Severity: info, Vhost: r.Vhost,
		ObjectType: objectType(r), Object: r.Object, Node: nodeOf(r), Routine: f.isRoutine(r),
	}}
	if e.ObjectType == "node" {
		e.Object = e.Node
	}
	if v.Administrator || v.Monitor || r.User == v.User {
		e.User = r.User
	}
	switch {
	case isFinding(r):
		e.describeFinding(r, v)
	case isFailover(r):
		e.describeFailover(r, f.Query, v)
	case r.Node != "":
		e.describeLife(r)
	default:
		e.describeAction(r, v)
	}
	return e
}

func (e *Entry) describeFinding(r *audit.Record, v *Viewer) {
	var n note
	_ = json.Unmarshal([]byte(r.Data), &n) // the file has checksums
	words := n.Words
	if n.Public != nil && !v.Administrator && !v.Monitor {
		words = *n.Public
	}
	about := ""
	if r.Object != "" && (e.ObjectType == "queue" || e.ObjectType == "exchange") {
		about = capitalized(e.ObjectType) + " " + quoted(r.Object) + ": "
	}
	e.Subject, e.Phase = n.ID, n.Phase
	if n.Phase != phaseEnd {
		e.State, e.Severity = r.Severity, r.Severity
		e.Text, e.Detail = about+words.Summary+".", words.Evidence
		return
	}
	e.State, e.Since = phaseEnd, n.Since
	lasted := (time.Duration(max(e.Timestamp-n.Since, 1000)) * time.Millisecond).Round(time.Second)
	ended := "ended after " + spaced.Replace(lasted.String())
	switch n.Unseen {
	case withNode:
		ended += ", when the node went down"
	case whileDown:
		ended = "ended while the node was down"
	}
	e.Text = about + quoted(words.Summary) + " " + ended + "."
}

// spaced turns a duration such as 2m5s into 2 min 5 s.
var spaced = strings.NewReplacer("h0m0s", " h", "m0s", " min", "h", " h ", "m", " min ", "s", " s")

// describeLife describes what a node has recorded of its own start, stop or crash.
func (e *Entry) describeLife(r *audit.Record) {
	node := "Node " + r.Node
	switch {
	case r.Action == "node.crash":
		e.Severity, e.Text = critical, node+" crashed: it ended without shutting down."
		e.Detail = "This is the last time at which it is known to have run; the crash may have come a few seconds later. " +
			"Usual causes are a kill, a lack of memory, or the loss of the machine. Check the node’s log and the system’s log."
	case r.Action == "node.stop" && r.Reason != "":
		e.Severity, e.Text, e.Detail = critical, node+" stopped with an error.", r.Reason
	case r.Action == "node.stop":
		e.Text = node + " was stopped, and shut down cleanly."
	case r.Reason != "":
		e.Text, e.Detail = node+" started after a crash.", "Version "+r.Detail
	default:
		e.Text, e.Detail = node+" started.", "Version "+r.Detail
	}
}

// describeAction describes what somebody has done, or was refused.
func (e *Entry) describeAction(r *audit.Record, v *Viewer) {
	who := "User " + quoted(e.User)
	switch {
	case r.Via == "node":
		who = "The broker"
	case r.User == "":
		who = "A client"
	case e.User == "":
		who = "Another user"
	case r.Via == "socket":
		who = "The local operator " + quoted(e.User)
	}
	facts := r.Facts()
	did, detail := deed(r, &facts)
	e.Messages, e.Removal = facts.Messages, facts.Removal
	if noun(r.Action) == "operation" { // behind a load balancer, each node has a record of it
		e.Subject = r.Action + " " + r.User + " " + r.Object
	}
	if isRefusal(r) {
		did, detail = "was refused access to "+quoted(cmp.Or(r.Object, r.Vhost)), ""
	}
	if isRefusal(r) && r.Action == "login" {
		did = "was refused a login"
	}
	if r.Outcome == "refused" && !isRefusal(r) {
		did += ", which failed"
	}
	mayLose := (destructive[r.Action] || isBulkDeletion(r)) && (facts.Messages == nil || *facts.Messages > 0)
	if !e.Routine && (r.Outcome == "refused" || mayLose || losesDefinitions(r)) {
		e.Severity = warning
	}
	e.Text = who + " " + did + "."
	details := []string{r.Reason, detail}
	if v.Administrator && r.Peer != "" && r.Via != "socket" { // addresses are in the audit trail, which only administrators read
		details = append(details, "from "+r.Peer+" over "+strings.ToUpper(r.Via))
	}
	for _, text := range details {
		if text != "" && e.Detail != "" {
			e.Detail += " · "
		}
		e.Detail += text
	}
}

// destructive lists the actions that can lose messages.
var destructive = map[string]bool{
	"queue.purge": true, "queue.delete": true, "vhost.delete": true, "message.delete": true, "queue.force-lead": true, "bin.forget": true,
	"bin.evict": true,
}

// deed says what an action did, and returns what is left to say of the record's detail.
func deed(r *audit.Record, facts *audit.Facts) (did, detail string) {
	object, count := quoted(r.Object), messages(facts.Messages)
	if isAboutKeptDefinitions(r) {
		return deedOnDefinitions(r.Action, facts), ""
	}
	switch r.Action {
	case "queue.purge":
		return "purged " + count + " from queue " + object, ""
	case "message.delete":
		return "deleted " + count + " from queue " + object, ""
	case "queue.delete", "vhost.delete":
		if facts.Messages != nil {
			return "deleted " + cmp.Or(nouns[noun(r.Action)], "queue") + " " + object + " with " + count, ""
		}
	case "bin.undo":
		return "brought back " + count + binSource(r, facts) + " from the bin" + undoDestination(facts), ""
	case "bin.evict":
		return "dropped " + count + binSource(r, facts) + " from the bin for lack of room", ""
	case "bin.forget":
		return "erased " + count + binSource(r, facts) + " from the bin", ""
	case "transfer.begin":
		return "began to " + facts.Transfer + " messages from queue " + object + destination(facts), ""
	case "transfer.end":
		return transferred[facts.Transfer] + " " + count + " from queue " + object + destination(facts), shortfall(facts)
	case "policy.put", "operator-policy.put":
		detail = "pattern " + quoted(facts.Pattern) + ", applied to " + facts.ApplyTo + ", priority " + facts.Priority
		return "set " + nouns[noun(r.Action)] + " " + object + " to " + facts.Definition, detail
	case "cluster.promote", "definitions.import":
		return phrases[r.Action], ""
	}
	if phrase, known := phrases[r.Action]; known && (r.Object != "" || !strings.Contains(phrase, "%")) {
		return strings.Replace(phrase, "%", object, 1), r.Detail
	}
	first, verb, _ := strings.Cut(r.Action, ".")
	switch what := cmp.Or(nouns[first], first) + " " + object; {
	case r.Object == "":
		return "ran " + r.Action, r.Detail
	case verb == "put":
		return "set " + what, r.Detail
	case verb == "delete":
		return "deleted " + what, r.Detail
	}
	return "ran " + r.Action + " on " + object, r.Detail
}

// deedOnDefinitions says what has happened to a change of the definitions that was in the bin.
func deedOnDefinitions(action string, facts *audit.Facts) string {
	count := "definitions" // an eviction does not count them
	if facts.Definitions > 0 {
		count = terminal.Counted(int64(facts.Definitions), "definition")
	}
	switch action {
	case "bin.evict":
		return "dropped " + count + " from the bin for lack of room"
	case "bin.forget":
		return "erased " + count + " from the bin"
	}
	did := "ran the undo of a change to " + count // the undo may have skipped some of those
	if facts.Messages != nil && *facts.Messages > 0 {
		did += ", which brought back " + messages(facts.Messages)
	}
	return did
}

// binSource says whose messages a removal had.
func binSource(r *audit.Record, facts *audit.Facts) string {
	switch {
	case facts.Target == "vhost":
		return " of virtual host " + quoted(r.Vhost)
	case r.Object == "":
		return ""
	}
	return " of " + facts.Target + " " + quoted(r.Object)
}

// undoDestination names the other queue into which an undo has put its messages, if there is one.
func undoDestination(facts *audit.Facts) string {
	if facts.Queue == "" {
		return ""
	}
	return ", into queue " + quoted(facts.Queue)
}

// transferred has the past tense of each kind of transfer.
var transferred = map[string]string{"move": "moved", "copy": "copied", "redrive": "redrove", "delete": "deleted"}

// destination says where a transfer takes its messages, as the end of a sentence.
func destination(facts *audit.Facts) string {
	switch {
	case facts.Transfer == "delete":
		return ""
	case facts.Transfer != "redrive":
		return " to " + facts.Target + " " + quoted(cmp.Or(facts.Destination, "amq.default"))
	case facts.Target == "queue":
		return " to their source queues"
	}
	return " to their original exchanges"
}

// shortfall says what a transfer has left undone, or returns "" if it has done everything.
func shortfall(facts *audit.Facts) string {
	var parts []string
	if facts.Stopped {
		parts = append(parts, "stopped before the end")
	}
	if facts.Failed > 0 {
		parts = append(parts, messages(&facts.Failed)+" could not be transferred")
	}
	return strings.Join(parts, " · ")
}

// nouns name the objects of the actions that end in put and delete.
var nouns = map[string]string{
	"policy": "policy", "operator-policy": "operator policy", "vhost": "virtual host", "global-parameter": "global parameter",
	"permission": "the permissions of user", "topic-permission": "the topic permissions of user",
	"vhost-limit": "a limit of virtual host", "user-limit": "a limit of user", "binding": "a binding of exchange",
	"retained": "the retained message of topic",
}

// phrases describe the other common actions. A % stands for the object.
var phrases = map[string]string{
	"queue.put": "declared queue %", "exchange.put": "declared exchange %", "binding.put": "added a binding to exchange %",
	"user.put": "created or changed user %", "vhost.put": "created or changed virtual host %", "setting.put": "changed the setting %",
	"queue.pause": "paused queue %", "queue.resume": "resumed queue %", "queue.set-arguments": "changed the arguments of queue %",
	"queue.move-lead": "moved the leader of queue %", "queue.force-lead": "promoted a replica of queue % that was not in sync",
	"queue.rebalance": "rebalanced the queues",
	"message.publish": "published to %", "message.consume": "consumed from queue %", "trace.start": "started a trace",
	"connection.close": "closed connection %", "connection.close-all": "closed the connections of user %",
	"node.drain": "drained node %", "node.revive": "resumed node %", "node.forget": "removed node %", "node.register": "registered node %",
	"cluster.close": "closed the cluster to clients", "cluster.reopen": "reopened the cluster",
	"cluster.promote":     "made this cluster the working site, with the copy of a standby",
	"vhost.restore-begin": "began to restore virtual host %", "vhost.restore-end": "ended the restore of virtual host %",
	"operation.apply": "applied %", "operation.restore": "ran a restore from %", "operation.migrate": "ran a migration from RabbitMQ",
	"operation.promote": "ran the promotion of a standby into this cluster", "operation.switch": "ran a switchover into this cluster",
	"operation.recover": "ran a recovery from the former site", "standby.add": "connected standby %", "standby.forget": "forgot standby %",
	"definitions.import": "imported definitions", "definitions.export": "exported the definitions",
	"backup": "took a backup", "backup.increment": "took an incremental backup", "link.restart": "restarted link %",
	"shovel.pause": "paused shovel %", "shovel.resume": "resumed shovel %",
	"finding.mute": "muted a finding", "finding.unmute": "unmuted a finding", "login": "logged in", "logout": "logged out",
}

// messages turns a number into words such as "1,200 messages". n is nil if the messages were not counted.
func messages(n *int64) string {
	if n == nil {
		return "messages"
	}
	return terminal.Counted(*n, "message")
}

func quoted(name string) string { return "“" + name + "”" }

func capitalized(word string) string { return strings.ToUpper(word[:1]) + word[1:] }
