package bin

import (
	"slices"
	"strings"

	"amqpd/internal/cluster/meta"
)

// A record keeps definitions as the commands that would declare them, in the encoding of the Raft log. Unlike exported JSON,
// that encoding keeps the exact type of each argument, and every later release must be able to read it anyway.

func encode(commands []meta.Command) []byte { return meta.Encode(meta.Merge{Commands: commands}) }

func putExchange(x *meta.Exchange) meta.Command {
	c := meta.PutExchange{Exchange: *x}
	c.Exchange.ID = 0
	return c
}

func bind(b *meta.Binding) meta.Command {
	if len(b.Key) > 255 {
		return meta.BindLongKey{Binding: *b}
	}
	return meta.Bind{Binding: *b}
}

// QueueAlone returns the definitions of a queue without its bindings.
func QueueAlone(q *meta.Queue) []byte {
	return encode([]meta.Command{meta.PutQueue{Queue: q.Redeclared()}})
}

// DeletedQueue returns the definitions that a queue had in the view before its deletion.
func DeletedQueue(q *meta.Queue, before, after *meta.View) []byte {
	bindings := slices.Collect(before.BindingsTo(q.Vhost, "queue", q.Name))
	return withBindings(meta.PutQueue{Queue: q.Redeclared()}, bindings, before, after)
}

// DeletedExchange is DeletedQueue for a delayed exchange.
func DeletedExchange(x *meta.Exchange, before, after *meta.View) []byte {
	bindings := slices.AppendSeq(slices.Collect(before.BindingsFrom(x.Vhost, x.Name)), before.BindingsTo(x.Vhost, "exchange", x.Name))
	return withBindings(putExchange(x), bindings, before, after)
}

// withBindings adds an object's bindings to its command, and the auto-delete exchanges that have ended with those bindings.
func withBindings(object meta.Command, bindings []*meta.Binding, before, after *meta.View) []byte {
	commands := []meta.Command{object}
	for _, b := range bindings {
		x, existed := before.Exchange(b.Vhost, b.Source)
		if !existed || b.Source == "" {
			continue
		}
		if _, exists := after.Exchange(b.Vhost, b.Source); !exists && x.AutoDelete {
			commands = append(commands, putExchange(x))
		}
		commands = append(commands, bind(b))
	}
	return encode(commands)
}

// DeletedVhost returns the definitions that the messages of a virtual host need, including those that are not durable. It leaves
// out the queues that exist only for one client. The links and permissions are edits of the same removal; see LostWithVhost.
func DeletedVhost(v *meta.Vhost, before *meta.View) []byte {
	commands := []meta.Command{meta.PutVhost{Vhost: meta.Vhost{
		Name: v.Name, Description: v.Description, Tags: v.Tags, DefaultQueueType: v.DefaultQueueType, Tracing: v.Tracing,
	}}}
	for _, p := range before.Policies(v.Name) {
		commands = append(commands, meta.PutPolicy{Policy: p})
	}
	for _, p := range before.OperatorPolicies(v.Name) {
		commands = append(commands, meta.PutPolicy{Policy: p, Operator: true})
	}
	for x := range before.Exchanges(v.Name) {
		if x.Name != "" && !strings.HasPrefix(x.Name, "amq.") {
			commands = append(commands, putExchange(x))
		}
	}
	isLeftOut := func(q *meta.Queue) bool { return q.Exclusive || q.Retired() || (q.AutoDelete && !q.Durable) }
	for q := range before.Queues(v.Name) {
		if !isLeftOut(q) {
			again := q.Redeclared()
			if isLedAtHome(q, before) {
				again.ID = q.ID // for Strays
			}
			commands = append(commands, meta.PutQueue{Queue: again})
		}
	}
	for b := range before.Bindings(v.Name) {
		q, isQueue := before.Queue(v.Name, b.Destination)
		if b.Source != "" && !(b.DestinationType == "queue" && isQueue && isLeftOut(q)) {
			commands = append(commands, bind(b))
		}
	}
	for p := range before.Parameters(v.Name) {
		if p.Component == meta.ComponentChecked && strings.HasPrefix(p.Name, meta.AppliedPrefix) { // what amqpd apply owns
			commands = append(commands, meta.PutParameter{Parameter: *p})
		}
	}
	for _, l := range v.Limits {
		commands = append(commands, meta.PutVhostLimit{Vhost: v.Name, Limit: l})
	}
	return encode(commands)
}

// LostWithVhost returns the edits for the parameters and permissions of a deleted virtual host.
func LostWithVhost(vhost string, before *meta.View) (edits []Edit) {
	add := func(put meta.Command) { edits = append(edits, NewEdit(meta.Edit{Was: meta.Define(put)}, before)) }
	for p := range before.Parameters(vhost) {
		if p.Component != meta.ComponentChecked {
			add(meta.PutParameter{Parameter: *p})
		}
	}
	for p := range before.VhostTopicPermissions(vhost) {
		add(meta.PutTopicPermission{Permission: *p})
	}
	for p := range before.Permissions(vhost) {
		add(meta.PutPermission{Permission: *p})
	}
	return edits
}

// isLedAtHome reports whether the node on which a queue was declared has the messages that count. Otherwise the queue's leader keeps
// those in its own bin, and the first node has at most a stale replica.
func isLedAtHome(q *meta.Queue, view *meta.View) bool {
	at, isReplicated := view.Placement(q.ID)
	home, isMember := view.Node(q.Home)
	if !isReplicated || !isMember {
		return !isReplicated
	}
	return at.Leader == home.Number || (at.Leader == 0 && at.InSync.Has(home.Number))
}
