package broker

import (
	"errors"
	"slices"

	"amqpd/broker/internal/defs"
	"amqpd/broker/internal/match"
	"amqpd/broker/internal/peer"
	"amqpd/cluster/meta"
)

// A leader that is down cannot mark its queue (dead_letter_mark.go). It may have failed before its mark was committed, and
// more messages may have expired since. So the node that is about to take such a queue's dead-letter exchange away marks it.

// marksPerCommit limits the size of one entry of the Raft log, and the time to apply it.
const marksPerCommit = 256

// markUnled marks the queues without a working leader that would lose their dead-letter exchange by the policies in c.
func markUnled(b *Broker, c meta.Command) error {
	after, vhosts := afterPolicyChanges(b.state.View(), c)
	if len(vhosts) == 0 || b.node.Single() {
		return nil
	}
	var marks []meta.Command
	leaders := newLeaderProbe(b.node)
	for _, name := range vhosts {
		v := b.vhost(name)
		if v != nil {
			marks = append(marks, v.missingMarks(after, leaders)...)
		}
	}
	for some := range slices.Chunk(marks, marksPerCommit) {
		err := commitMarks(b.definitions.agreement, some)
		if err != nil {
			return err
		}
	}
	return nil
}

// afterPolicyChanges returns view with the changes of policies in c, and the names of their virtual hosts.
func afterPolicyChanges(view *meta.View, c meta.Command) (after *meta.View, vhosts []string) {
	for _, c := range defs.Flatten(c, nil) {
		switch c := c.(type) {
		case meta.PutPolicy:
			vhosts = append(vhosts, c.Policy.Vhost)
		case meta.DeletePolicy:
			vhosts = append(vhosts, c.Vhost)
		default:
			continue
		}
		view = view.After(c)
	}
	slices.Sort(vhosts)
	return view, slices.Compact(vhosts)
}

// missingMarks returns the marks that the queues need before the policies of after apply.
func (v *vhost) missingMarks(after *meta.View, leaders leaderProbe) (marks []meta.Command) {
	if !hasDeadLetterPolicy(v.b.state.View(), v.name) {
		return nil
	}
	current := v.policies.Load()
	next := match.Compile(current, v.b.Generation(), after, v.name)
	for d := range after.Queues(v.name) {
		r := v.queue(d.Name)
		if r == nil {
			continue
		}
		matched := r.matchWith(current)
		mark := r.possibleMark(d, matched)
		if !mark.Set {
			continue
		}
		gets, _ := v.b.settingsOf(d, next.FindAgain(r.name, r.kind.Target(), matched))
		if !gets.DeadLetter && !leaders.works(d.ID) {
			marks = append(marks, d.SetOwedTo(mark))
		}
	}
	return marks
}

// withMissingMark adds a mark to a change of arguments, if that takes the exchange from a queue without a working leader.
func (r *queueRef) withMissingMark(c meta.SetQueueArguments) meta.SetQueueArguments {
	b, d := r.vhost.b, *r.def.Load()
	matched := r.matchWith(r.vhost.policies.Load())
	d.Arguments = c.Had
	mark := r.possibleMark(&d, matched)
	d.Arguments = c.Changed()
	gets, _ := b.settingsOf(&d, matched)
	if mark.Set && !gets.DeadLetter && !newLeaderProbe(b.node).works(d.ID) {
		c.Set = slices.Concat(c.Set, d.SetOwedTo(mark).Set)
	}
	return c
}

// matchWith returns the queue's match among policies that it may not have applied yet.
func (r *queueRef) matchWith(ps *match.Policies) *match.Result {
	matched := r.policies.Load()
	if matched.By == ps {
		return matched
	}
	return ps.FindAgain(r.name, r.kind.Target(), matched)
}

// possibleMark returns the mark that the queue's leader would add for a backlog of dead letters.
func (r *queueRef) possibleMark(d *meta.Queue, matched *match.Result) meta.OwedTo {
	b := r.vhost.b
	if !r.outlivesLeader() || d.OwedTo().Set || b.node.Holds(peer.FeatureOwedMarks) {
		return meta.OwedTo{}
	}
	s, _ := b.settingsOf(d, matched)
	return newDeadLetterTarget(s).mark()
}

// hasDeadLetterPolicy reports whether a policy of a virtual host sets a dead-letter exchange. An operator policy cannot.
func hasDeadLetterPolicy(view *meta.View, vhost string) bool {
	for _, p := range view.Policies(vhost) {
		if p.Definition["dead-letter-exchange"] != nil {
			return true
		}
	}
	return false
}

// leaderProbe asks each leader's node once, because one that has just failed is not yet declared down.
type leaderProbe struct {
	node    *peer.Node
	serving map[string]bool // by node ID
}

func newLeaderProbe(node *peer.Node) leaderProbe {
	return leaderProbe{node: node, serving: map[string]bool{node.ID(): true}}
}

// works reports whether a queue has a leader that answers.
func (p leaderProbe) works(queue uint64) bool {
	n, led, placed := p.node.View().HomeOf(queue)
	if !placed { // the node is in no cluster, or the queue is gone
		return true
	}
	if !led || !n.Alive {
		return false
	}
	serving, asked := p.serving[n.ID]
	if !asked {
		serving, _ = p.node.AskServing(n.ID) // false after an error
		p.serving[n.ID] = serving
	}
	return serving
}

// commitMarks commits marks together. It leaves out those whose queues have been deleted or changed by a leader since.
func commitMarks(a agreement, marks []meta.Command) error {
	for len(marks) > 0 {
		_, err := a.propose(proposal{who: nodeActor, command: meta.Batch{Commands: marks}, internal: true})
		refused, isRefused := errors.AsType[*meta.BatchError](err)
		if !isRefused {
			return err
		}
		marks = slices.Concat(marks[:refused.Index], marks[refused.Index+1:])
	}
	return nil
}
