package defs

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"amqpd/amqp"
	"amqpd/internal/api/audit"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
)

// Flatten returns the commands of a Batch or Merge, without those at the indexes in passed. Any other
// command is returned by itself.
func Flatten(c meta.Command, passed []int) []meta.Command {
	var all []meta.Command
	switch c := c.(type) {
	case meta.Batch:
		all = c.Commands
	case meta.Merge:
		all = c.Commands
	default:
		return []meta.Command{c}
	}
	if len(passed) == 0 {
		return all
	}
	rest, from := make([]meta.Command, 0, len(all)), 0
	for _, i := range passed {
		rest, from = append(rest, all[from:i]...), i+1
	}
	return append(rest, all[from:]...)
}

// ChangesAccess reports whether a change may affect permissions.
func ChangesAccess(r *meta.Result) bool {
	return len(r.Added.Users)+len(r.Removed.Users)+len(r.Removed.Vhosts) > 0 ||
		slices.ContainsFunc(r.Settings, func(s meta.Setting) bool {
			return s.Kind == "user" || s.Kind == "permission" || s.Kind == "topic-permission"
		})
}

// KindOf returns the queue type that arguments select. An invalid type counts as classic.
func KindOf(arguments amqp.Table) policy.Kind {
	kind, err := policy.KindOf(arguments)
	if err != nil {
		return policy.Classic
	}
	return kind
}

// Describe is meta.Describe with a node's name in place of its ID.
func Describe(c meta.Command, view *meta.View) meta.Description {
	d := meta.Describe(c)
	if n, known := view.Node(d.Object); known && strings.HasPrefix(d.Action, "node.") {
		d.Object = view.NameOf(n)
	}
	return d
}

// FactsOf returns the fields of a command that the timeline reads.
func FactsOf(c meta.Command) (f audit.Facts) {
	var binding *meta.Binding
	switch c := c.(type) {
	case meta.PutPolicy:
		definition, _ := json.Marshal(c.Policy.Definition) // it came as JSON
		f.Pattern, f.ApplyTo, f.Priority = c.Policy.Pattern, c.Policy.ApplyTo, fmt.Sprint(c.Policy.Priority)
		f.Definition = amqp.Cut(string(definition), longestDefinition)
	case meta.Bind:
		binding = &c.Binding
	case meta.BindLongKey:
		binding = &c.Binding
	case meta.Unbind:
		binding = &c.Binding
	}
	if binding != nil && binding.DestinationType == "queue" {
		f.Queue = binding.Destination
	}
	return f
}

// longestDefinition limits the text of a policy's definition in the audit trail, in bytes.
const longestDefinition = 1024

// AuditLevel returns info for a persistent change and debug for a change to transient objects only.
// changed is false if the command had no effect.
func AuditLevel(r *meta.Result) (level slog.Level, changed bool) {
	objects, durable := 0, false
	for _, q := range r.Redefined {
		objects++
		durable = durable || q.Durable
	}
	for _, o := range []*meta.Objects{&r.Added, &r.Removed} {
		objects += len(o.Exchanges) + len(o.Queues) + len(o.Bindings)
		durable = durable || len(o.Vhosts)+len(o.Users) > 0
		for _, x := range o.Exchanges {
			durable = durable || x.Durable
		}
		for _, q := range o.Queues {
			durable = durable || q.Durable
		}
		for _, k := range o.Bindings {
			durable = durable || k.Durable()
		}
	}
	switch {
	case durable:
		return slog.LevelInfo, true
	case objects > 0:
		return slog.LevelDebug, true
	}
	return slog.LevelInfo, len(r.Changes) > 0
}
