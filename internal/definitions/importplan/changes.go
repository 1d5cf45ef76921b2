package importplan

import "slices"

// Change is an object that a plan adds or updates. Changes can be imported one at a time, for a target that stops halfway
// through an import that it refuses.
type Change struct {
	Name        string      // for the operator
	Definitions Definitions // the object alone

	step step
}

// Changes returns the plan's changes, each after those that it refers to.
func (p *Plan) Changes() (list []Change) {
	for _, s := range p.steps {
		if s.action == add || s.action == update {
			list = append(list, Change{s.String(), Definitions{s.Name: []any{s.item}}, s})
		}
	}
	return list
}

// Missing returns the changes whose objects a target's definitions lack.
func Missing(changes []Change, target Definitions) []Change {
	present := map[string]bool{}
	for _, o := range objects(target) {
		present[o.id] = true
	}
	return slices.DeleteFunc(slices.Clone(changes), func(c Change) bool { return present[c.step.id] })
}

// Withdraw takes a change that has failed out of the plan's Record, so that the next import tries it again. last is the
// target's record before this import.
func (p *Plan) Withdraw(c Change, last Record) {
	key := c.step.key()
	digest, imported := last[key]
	if imported && c.step.action == update {
		p.Record[key] = digest
	} else {
		delete(p.Record, key)
	}
}

// Shared returns the entries of the plan's Record for the incoming objects that the target has after the import.
func (p *Plan) Shared() Record {
	shared := Record{}
	for _, s := range p.steps {
		key := s.key()
		if s.action < keepChanged && p.Record[key] == s.digest() { // a withdrawn change has another digest, or none
			shared[key] = p.Record[key]
		}
	}
	return shared
}
