package bin

import (
	"bytes"
	"fmt"
	"strings"

	"amqpd/internal/broker/declare/defs"
	"amqpd/internal/broker/linkrunner"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
)

// An undo restores a definition only if the object is still as the removal has left it. So it never overwrites a later change, and
// it deletes nothing. The same rule serves the edits of a change and the definitions of a deleted queue or virtual host.

// Restoring has what the plan of an undo depends on.
type Restoring struct {
	View *meta.View
	// Access lets users and permissions return.
	Access bool
	// NewerUsers has the names that have gone to a new user since the removal.
	NewerUsers map[string]bool
	// Expects lets the plan use meta.Expect, and Remembers lets it use the former arguments of a queue. Both wait for an upgrade.
	Expects, Remembers bool
}

// Step is the commands that restore one definition. They must be committed together.
type Step struct {
	Loss     *Loss
	Commands []meta.Command
}

// Plan says what an undo does with the definitions of a removal.
type Plan struct {
	Steps   []Step
	Back    []*Loss  // need nothing once the steps are committed
	Skipped []string // a sentence for each loss that stays in the bin
	// IsPartial means that a skipped loss is from the record of a deletion, so that this record has to stay.
	IsPartial bool
	// NeedsAccess counts the skipped users and permissions that Restoring.Access would let through.
	NeedsAccess int
	Paused      []string // the links that the steps bring back

	Restoring
	declared map[string]bool // the keys of the objects that the steps create
	limits   []meta.Command  // of a virtual host that the steps create
}

// Plan decides how to restore some losses.
func (r Restoring) Plan(all Losses) *Plan {
	p := &Plan{Restoring: r, declared: map[string]bool{}}
	for i := range all {
		l := &all[i]
		commands, why := p.restore(l)
		if why != "" {
			p.Skipped = append(p.Skipped, Describe(l.Definition)+" "+why)
			p.IsPartial = p.IsPartial || l.IsOfDeletion
			continue
		}
		p.Back = append(p.Back, l)
		if len(commands) > 0 {
			p.Steps = append(p.Steps, Step{l, commands})
		}
	}
	if n := len(p.Steps); n > 0 { // a limit may be lower than the number of queues that the virtual host had
		p.Steps[n-1].Commands = append(p.Steps[n-1].Commands, p.limits...)
	}
	return p
}

// restore returns the commands for one loss, or why the loss has to stay in the bin.
func (p *Plan) restore(l *Loss) (commands []meta.Command, why string) {
	present, exists := p.View.Present(l.Definition)
	if !exists {
		present = meta.Definition{}
	}
	switch {
	case !l.IsLost(), isOwnership(l.Put) && !p.isNew(l.Vhost): // a virtual host that exists may be another team's, whose queues apply must not prune
		return nil, ""
	case l.IsAccess() && p.NewerUsers[l.Name]:
		return nil, "stays in the bin, because that name belongs to a newer user"
	case exists && (bytes.Equal(present.Sum(), l.Definition.Sum()) || (l.IsOfDeletion && l.Kind == "vhost")):
		return nil, ""
	case !bytes.Equal(present.SumIfAny(), l.Edit.Sum):
		return nil, changedSince(l.Definition, present)
	}
	if lacking := p.lacking(l.Definition); lacking != "" {
		return nil, "stays in the bin, because " + lacking + " no longer exists"
	}
	if l.IsAccess() && !p.Access {
		p.declared[l.Definition.Key] = true // so that the user's permissions give the same reason
		p.NeedsAccess++
		return nil, "returns only with --access"
	}
	commands, why = p.commandsFor(l, present)
	if why != "" {
		return nil, why
	}
	p.declared[l.Definition.Key] = !exists
	isSkippedIfPresent := l.Kind == "queue" || l.Kind == "exchange" || l.Kind == "binding" // by meta.Merge
	if p.Expects && !isSkippedIfPresent && !p.isNew(l.Vhost) {                             // a new virtual host gets default users and policies
		commands = append([]meta.Command{meta.Expect{Key: l.Definition.Key, Sum: l.Edit.Sum}}, commands...)
	}
	return commands, ""
}

func changedSince(was, present meta.Definition) string {
	if present.Put == nil {
		return "was deleted since, and stays so"
	}
	if put, isQueue := present.Put.(meta.PutQueue); isQueue {
		old := was.Put.(meta.PutQueue).Queue
		return fmt.Sprintf("was declared again in another way, and stays so. It is now %s, and was %s", put.Queue.Declaration(), old.Declaration())
	}
	return "was changed since, and stays so"
}

// commandsFor returns the commands that replace the present object, which may be the zero Definition, by a lost one.
func (p *Plan) commandsFor(l *Loss, present meta.Definition) (commands []meta.Command, why string) {
	d, exists := l.Definition, present.Put != nil
	switch c := d.Put.(type) {
	case meta.PutVhost:
		if !exists {
			all := d.Commands()
			p.limits = append(p.limits, all[1:]...)
			return all[:1], ""
		}
	case meta.PutUser:
		if exists {
			now := present.Put.(meta.PutUser).User
			c.User.PasswordHash, c.User.HashingAlgorithm = now.PasswordHash, now.HashingAlgorithm
			d.Put = c
		}
	case meta.PutPolicy:
		if name := p.queueMatching(&c.Policy); l.IsOfDeletion && name != "" {
			return nil, fmt.Sprintf("has not come back, because it could change the present queue '%s'", name)
		}
	case meta.PutExchange:
		if exists {
			return nil, "was replaced by one of another type or with other arguments, and an undo deletes nothing"
		}
	case meta.PutQueue:
		if exists {
			return p.changeArguments(new(present.Put.(meta.PutQueue).Queue), &c.Queue)
		}
		c.Queue.ID = 0
		d.Put = c
	case meta.PutParameter:
		if pause := linkrunner.PauseCommand(&c.Parameter); pause != nil {
			p.Paused = append(p.Paused, Describe(d))
			return []meta.Command{c, pause}, ""
		}
	}
	return d.Commands(), ""
}

// changeArguments is commandsFor a queue that exists.
func (p *Plan) changeArguments(present, old *meta.Queue) (commands []meta.Command, why string) {
	arguments := old.DeclaredArguments().Without("x-queue-type")
	var added []string
	for _, f := range present.DeclaredArguments().Without("x-queue-type") {
		if _, had := arguments.Get(f.Key); !had {
			added = append(added, f.Key)
		}
	}
	kind, _ := policy.ParseKind(present.Kind)
	change, fixed := defs.ChangeArguments(present, kind, arguments, added)
	if len(fixed) > 0 || present.Kind != old.Kind || present.Durable != old.Durable || present.AutoDelete != old.AutoDelete {
		return nil, fmt.Sprintf("was replaced by %s, and an undo deletes nothing. It was %s", present.Declaration(), old.Declaration())
	}
	if p.Remembers {
		change = change.Remembering(kind)
	}
	return []meta.Command{change}, ""
}

// queueMatching names a present queue to which an old policy would apply, or returns "". After the deletion of a virtual host such a
// queue may be another team's, and a limit or a TTL would remove its messages.
func (p *Plan) queueMatching(old *meta.Policy) string {
	pattern, err := policy.CompilePattern(old.Pattern)
	if err != nil || old.ApplyTo == "exchanges" { // an invalid pattern matches nothing
		return ""
	}
	for q := range p.View.Queues(old.Vhost) {
		if pattern.MatchString(q.Name) {
			return q.Name
		}
	}
	return ""
}

// isNew reports whether the plan creates the virtual host with a name.
func (p *Plan) isNew(vhost string) bool {
	return vhost != "" && p.declared[meta.Define(meta.PutVhost{Vhost: meta.Vhost{Name: vhost}}).Key]
}

// lacking names an object that a definition refers to, and that neither exists nor is created by the plan. It returns "" for none.
func (p *Plan) lacking(d meta.Definition) string {
	var needed []meta.Command
	if d.Vhost != "" && d.Kind != "vhost" {
		needed = append(needed, meta.PutVhost{Vhost: meta.Vhost{Name: d.Vhost}})
	}
	if strings.HasSuffix(d.Kind, "permission") {
		needed = append(needed, meta.PutUser{User: meta.User{Name: d.Name}})
	}
	if b, isBinding := meta.BindingOf(d.Put); isBinding {
		needed = append(needed, meta.PutExchange{Exchange: meta.Exchange{Vhost: b.Vhost, Name: b.Source}})
		if b.DestinationType == "queue" {
			needed = append(needed, meta.PutQueue{Queue: meta.Queue{Vhost: b.Vhost, Name: b.Destination}})
		} else {
			needed = append(needed, meta.PutExchange{Exchange: meta.Exchange{Vhost: b.Vhost, Name: b.Destination}})
		}
	}
	for _, put := range needed {
		other := meta.Define(put)
		comesWithVhost := other.Kind == "exchange" && strings.HasPrefix(other.Name, "amq.") && p.isNew(other.Vhost)
		if _, exists := p.View.Present(other); !exists && !p.declared[other.Key] && !comesWithVhost {
			return Describe(other)
		}
	}
	return ""
}
