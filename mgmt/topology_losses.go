package mgmt

import (
	"fmt"
	"iter"
	"maps"
	"slices"

	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/definitions/document"
	"amqpd/internal/definitions/importplan"
	"amqpd/internal/definitions/topology"
	"amqpd/internal/policy"
	"amqpd/mgmt/preview"
)

// stop is a state on the way of a plan, in which queues have other settings than before.
type stop struct {
	commands int             // how many lead to it
	steps    []topology.Step // the step of one policy, or those that change the arguments of queues
}

// preview adds the losses of the final state to the plan.
func (t *planTrial) preview(trial *broker.Trial) error {
	if len(t.commands) == 0 {
		return nil
	}
	final := preview.Of(preview.Change{Trial: trial, Vhosts: t.vhosts, Deletes: t.plan.Count(topology.Delete) > 0, Counts: t.counts})
	t.plan.Warnings, t.plan.Discards = final.Warnings(), final.Endangers()
	for _, note := range final.Notes() {
		t.plan.Notes = append(t.plan.Notes, note.Text)
	}
	return t.previewStops(trial)
}

// previewStops adds the first loss on the way to the final state. The command makes one change after the other, so a length limit
// that applies only for a moment also drops messages. That needs a queue with messages whose settings change more than once.
func (t *planTrial) previewStops(final *broker.Trial) error {
	if len(t.stops) < 2 {
		return nil
	}
	holders := t.queuesWithMessages()
	passing, lastStop := make([][]*meta.Queue, len(t.stops)), map[*meta.Queue]int{}
	for i, s := range t.stops {
		if err := t.yield(); err != nil {
			return err
		}
		for _, q := range s.concerned(holders) {
			if earlier, found := lastStop[q]; found {
				passing[earlier] = append(passing[earlier], q)
			}
			lastStop[q] = i
		}
	}
	for i, s := range t.stops {
		if len(passing[i]) == 0 {
			continue
		}
		if err := t.yield(); err != nil {
			return err
		}
		trial, err := t.c.try(meta.Merge{Commands: t.commands[:s.commands]})
		if err != nil {
			return err
		}
		for _, q := range passing[i] {
			drops := t.dropWarnings(trial, q)
			if len(drops) > 0 && !slices.Contains(t.dropWarnings(final, q), drops[0]) {
				t.discards("After the change of the %s, and before the changes that follow: %s", s.steps[len(s.steps)-1].Object, drops[0])
				return nil
			}
		}
	}
	return nil
}

func (t *planTrial) dropWarnings(trial *broker.Trial, q *meta.Queue) []string {
	return preview.Of(preview.Change{Trial: trial, Vhosts: t.vhosts, Only: q, Counts: t.counts}).DropWarnings()
}

// queuesWithMessages returns the queues that may have messages, by virtual host.
func (t *planTrial) queuesWithMessages() map[string][]*meta.Queue {
	holders := map[string][]*meta.Queue{}
	for _, vhost := range t.vhosts {
		for q := range t.view.Queues(vhost) {
			if n, known := t.counts(q); !known || heldBy(n) > 0 {
				holders[vhost] = append(holders[vhost], q)
			}
		}
	}
	return holders
}

// concerned returns those of the queues whose settings the stop may change.
func (s stop) concerned(queues map[string][]*meta.Queue) (found []*meta.Queue) {
	if first := s.steps[0]; first.IsPolicy() {
		return matchingAny(queues[first.Vhost()], first.Patterns())
	}
	patched := map[[2]string]bool{}
	for _, step := range s.steps {
		patched[[2]string{step.Vhost(), step.Name()}] = true
	}
	for _, vhost := range slices.Sorted(maps.Keys(queues)) {
		for _, q := range queues[vhost] {
			if patched[[2]string{vhost, q.Name}] {
				found = append(found, q)
			}
		}
	}
	return found
}

func matchingAny(queues []*meta.Queue, patterns []string) (found []*meta.Queue) {
	var compiled []*policy.Pattern
	for _, pattern := range slices.Compact(patterns) {
		if p, err := policy.CompilePattern(pattern); err == nil { // an imported pattern that does not compile matches nothing
			compiled = append(compiled, p)
		}
	}
	for _, q := range queues {
		if slices.ContainsFunc(compiled, func(p *policy.Pattern) bool { return p.MatchString(q.DeclaredName()) }) {
			found = append(found, q)
		}
	}
	return found
}

func heldBy(n broker.QueueCounts) int {
	return n.Ready + n.Unacked + n.Delayed + n.Prepared + n.Letters
}

func (t *planTrial) discards(format string, args ...any) {
	t.plan.Warnings, t.plan.Discards = append(t.plan.Warnings, fmt.Sprintf(format, args...)), true
}

// warnOfDeletions marks the steps that delete a queue or an exchange together with what it holds.
func (t *planTrial) warnOfDeletions() {
	for i := range t.plan.Steps {
		s := &t.plan.Steps[i]
		if s.Action != topology.Delete {
			continue
		}
		if held := t.contentsOf(s.Object); held != "" {
			s.Discards = true
			t.discards("The %s will be deleted with %s.", s.Object, held)
		}
	}
}

// nameLeaders tells the command on which node each deletion of a queue must run.
func (t *planTrial) nameLeaders() {
	for i := range t.plan.Steps {
		s := &t.plan.Steps[i]
		if s.Action != topology.Delete || s.Section != document.Queues {
			continue
		}
		if q, exists := t.view.Queue(s.Vhost(), s.Name()); exists {
			s.Node = t.c.s.nodes.NodeOf(q)
		}
	}
}

// contentsOf says what would go with a deleted object, or returns "" if the broker can prove that nothing would.
func (t *planTrial) contentsOf(o topology.Object) string {
	if o.Section == document.Exchanges && o.Text("type") == "x-delayed-message" {
		return "any messages that wait in it"
	}
	q, exists := t.view.Queue(o.Vhost(), o.Name())
	if o.Section != document.Queues || !exists {
		return ""
	}
	n, known := t.counts(q)
	messages := preview.Plural(heldBy(n), "message")
	switch {
	case !known:
		return "all its messages, whose number is not known now"
	case q.Kind == policy.Stream.String(): // the broker cannot delete a stream on the condition that it is empty
		return messages + " and its stored offsets"
	case n.Consumers > 0:
		return messages + " and " + preview.Plural(n.Consumers, "consumer")
	case heldBy(n) > 0:
		return messages
	}
	return ""
}

// warnOfLastBindings marks a plan that deletes the last binding to a queue that stays, or to an exchange that leads further.
// Publishers would go on sending, and their messages would be dropped. A file that has lost its last lines leads to such a plan.
func (t *planTrial) warnOfLastBindings(after *meta.View) {
	const namedObjects = 5
	cutOff := map[[2]string][]string{} // by virtual host and destination type
	for _, s := range t.plan.Steps {
		if s.Action != topology.Delete || s.Section != document.Bindings {
			continue
		}
		vhost, kind, name := s.Vhost(), s.Text("destination_type"), s.Text("destination")
		_, isInUse := after.Queue(vhost, name)
		if kind == "exchange" {
			isInUse = hasBinding(after.BindingsFrom(vhost, name))
		}
		if isInUse && !hasBinding(after.BindingsTo(vhost, kind, name)) {
			cutOff[[2]string{vhost, kind}] = append(cutOff[[2]string{vhost, kind}], name)
		}
	}
	for _, key := range slices.SortedFunc(maps.Keys(cutOff), func(a, b [2]string) int { return slices.Compare(a[:], b[:]) }) {
		names := slices.Compact(slices.Sorted(slices.Values(cutOff[key])))
		t.discards("The last binding to the %s will be deleted, so messages that take this route are no longer delivered there. "+
			"Make sure that the file is complete.", importplan.List(key[1], key[0], names, namedObjects))
	}
}

func hasBinding(bindings iter.Seq[*meta.Binding]) bool {
	for range bindings {
		return true
	}
	return false
}
