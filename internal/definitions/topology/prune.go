package topology

import (
	"fmt"
	"slices"

	"amqpd/internal/definitions/document"
)

// maxNotes limits the notes of one kind in a plan.
const maxNotes = 20

// noteAdopted names the objects that exist already and that the name is about to own. Somebody else may have made them, as
// when the file is an export, and a later run with Request.Prune could delete them.
func (p *Plan) noteAdopted(name string, adopted []Object) {
	for _, o := range adopted[:min(len(adopted), maxNotes)] {
		p.Notes = append(p.Notes, fmt.Sprintf("The %s exists already. The name %q takes it over, so --prune deletes it once it has left the file.", o, name))
	}
	if more := len(adopted) - maxNotes; more > 0 {
		p.Notes = append(p.Notes, fmt.Sprintf("The name takes over %d more objects.", more))
	}
}

// pruner decides which of the objects that have left a file can be deleted.
type pruner struct {
	doomed map[string]bool // by id
	notes  []string
}

// leftovers returns the objects that the name owns, that its file no longer has, and whose deletion takes no other object
// with it. Each comes before the objects that it needs. The plan gets a note for each one that must stay.
func (p *Plan) leftovers(b *Broker, wanted map[string]Object) []Object {
	x := pruner{doomed: map[string]bool{}}
	var left []Object
	for _, o := range b.Objects {
		if id := o.ID(); b.Owned[keyOf(id)] && wanted[id].Fields == nil && o.Section != document.Vhosts {
			x.doomed[id] = true
			left = append(left, o)
		}
	}
	if len(left) == 0 {
		return nil
	}
	left = sorted(left)
	for _, o := range left {
		if b.OfOthers.Has(o) {
			x.keep(o, "another name owns it too")
		} else if o.isLoginOf(b.Caller) {
			x.keep(o, "you are that user")
		}
	}
	all := sorted(b.Objects)
	for _, o := range wanted {
		all = append(all, o)
	}
	for kept := -1; kept != len(x.notes); { // a binding that stays can keep an exchange, and an exchange a binding
		kept = len(x.notes)
		x.keepNeeded(all)
		x.keepLastBindings(all)
	}
	p.Notes = append(p.Notes, x.notes[:min(len(x.notes), maxNotes)]...)
	if more := len(x.notes) - maxNotes; more > 0 {
		p.Notes = append(p.Notes, fmt.Sprintf("%d more objects stay for such reasons.", more))
	}
	slices.Reverse(left)
	return slices.DeleteFunc(left, func(o Object) bool { return !x.doomed[o.ID()] })
}

func (x *pruner) keep(o Object, why string) {
	if id := o.ID(); x.doomed[id] {
		delete(x.doomed, id)
		x.notes = append(x.notes, fmt.Sprintf("The %s is no longer in the file, but stays, because %s.", o, why))
	}
}

// keepNeeded keeps the ends of every binding that stays, and the user of every permission that stays.
func (x *pruner) keepNeeded(all []Object) {
	for _, o := range all {
		if x.doomed[o.ID()] {
			continue
		}
		for _, needed := range o.needs() {
			if x.doomed[needed.ID()] {
				x.keep(needed, fmt.Sprintf("the %s still needs it", o))
			}
		}
	}
}

// keepLastBindings keeps a binding of each auto-delete exchange that stays, because the exchange would go with its last binding.
func (x *pruner) keepLastBindings(all []Object) {
	atRisk := map[string]bool{}
	for _, o := range all {
		if o.Section == document.Exchanges && o.Fields["auto_delete"] == true && !x.doomed[o.ID()] {
			atRisk[o.ID()] = true
		}
	}
	if len(atRisk) == 0 {
		return
	}
	for _, doomed := range []bool{false, true} { // the bindings that stay anyway are counted first
		for _, o := range all {
			if o.Section != document.Bindings || x.doomed[o.ID()] != doomed {
				continue
			}
			source, _ := o.ends()
			if atRisk[source.ID()] {
				x.keep(o, "its auto-delete exchange would be deleted with it")
				delete(atRisk, source.ID())
			}
		}
	}
}

// GoesWithItsQueue returns a test for the steps that delete a binding of a queue which the plan deletes too. A run leaves such a
// binding to the deletion of its queue, so that an undo of that deletion brings the binding back.
func (p *Plan) GoesWithItsQueue() func(Step) bool {
	deleted := map[string]bool{}
	for _, s := range p.Steps {
		if s.Action == Delete && s.Section == document.Queues {
			deleted[s.ID()] = true
		}
	}
	return func(s Step) bool {
		if s.Action != Delete || s.Section != document.Bindings {
			return false
		}
		_, destination := s.ends()
		return deleted[destination.ID()]
	}
}
