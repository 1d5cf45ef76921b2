package meta

import (
	"bytes"
	"strings"
)

// Edit is what a change has done to one durable definition. Was.Put is nil if the change has added the object, and Is.Put is nil
// if the change has deleted the object.
type Edit struct{ Was, Is Definition }

// ownKinds lists the records that the cluster keeps about itself. Edits reports all other records, and a test fails for a new kind
// that is neither listed here nor a Definition.
var ownKinds = map[string]bool{"counter": true, "node": true, "placement": true, "link": true, "link-epoch": true, "delay-queue": true}

// isOwn reports whether the broker keeps a definition for itself, although it has the form of a user's.
func (d Definition) isOwn() bool {
	switch c := d.Put.(type) {
	case PutGlobalParameter:
		return IsOwnRecord(d.Name) || d.Name == InternalClusterID
	case PutParameter:
		return c.Parameter.Component == ComponentChecked
	case PutQueue:
		return c.Queue.Retired()
	}
	return false
}

// MayLose reports whether a change may have deleted or overwritten a durable definition. It is false for a declare and a bind.
func (r *Result) MayLose() bool {
	o := &r.Removed
	return len(r.Changes) > 0 && len(r.Settings)+len(r.Redefined)+len(o.Vhosts)+len(o.Users)+len(o.Exchanges)+len(o.Queues)+len(o.Bindings) > 0
}

// Edits returns what a change has done to the durable definitions, in the order of its writes. An object that was set to the value
// that it had is left out.
func (r *Result) Edits(before, after *View) (edits []Edit) {
	bindings := map[string]Definition{}
	for _, list := range [][]*Binding{r.Removed.Bindings, r.Added.Bindings} {
		for _, b := range list {
			d := Define(NewBind(*b))
			bindings[d.Key] = d
		}
	}
	find := func(v *View, key string) Definition {
		d, exists := bindings[key]
		if exists {
			d, exists = v.Present(d)
		} else {
			d, exists = v.definitionAt(key)
		}
		if !exists || d.isOwn() {
			return Definition{}
		}
		return d
	}
	seen := make(map[string]bool, len(r.Changes))
	for _, change := range r.Changes {
		if kind, _, _ := strings.Cut(change.Key, "/"); ownKinds[kind] || seen[change.Key] {
			continue
		}
		seen[change.Key] = true
		e := Edit{find(before, change.Key), find(after, change.Key)}
		if !bytes.Equal(e.Was.SumIfAny(), e.Is.SumIfAny()) {
			edits = append(edits, e)
		}
	}
	return edits
}

// SumIfAny is Sum, or nil for the zero Definition.
func (d Definition) SumIfAny() []byte {
	if d.Put == nil {
		return nil
	}
	return d.Sum()
}

// Expect changes nothing. It fails with ErrChanged unless the object with a key has a Definition.Sum, or is missing if Sum is
// empty. So the batch that has the command cannot overwrite a change which its proposer has not seen. It is not for bindings.
type Expect struct {
	Key string
	Sum []byte
}

func (c Expect) code(k *coder) Command {
	k.str(&c.Key)
	k.bytes(&c.Sum)
	return c
}

func (c Expect) describe() Description { return Description{"definition.expect", "", c.Key, ""} }

func (c Expect) apply(t *txn) error {
	present, _ := t.next.definitionAt(c.Key)
	if !bytes.Equal(present.SumIfAny(), c.Sum) {
		return &Error{Err: ErrChanged, Kind: "definition", Name: c.Key}
	}
	return nil
}
