package bin

import (
	"slices"

	"amqpd/internal/api"
	"amqpd/internal/cluster/meta"
)

// People forget a deleted queue or virtual host because its messages must not come back. So that covers the earlier removals of the
// same object too, and the remains that a node has found without a name.

// ErasureOf returns what forgetting a removal covers. last is the time of the removal's newest messages.
func ErasureOf(r *Record, last, now int64) meta.Erasure {
	e := meta.Erasure{Removal: r.ID, At: last}
	switch r.Reason {
	case api.History: // its ID stays the same, and a node that did not answer may have newer messages
		e.At = now
	case api.Deleted:
		e.Vhost, e.Birth, e.Queues = r.Vhost, r.Birth, r.Queues
		if !r.InVhost {
			e.Kind, e.Name = string(r.Kind), r.Name
		}
	}
	return e
}

// IsErased reports whether an erasure covers a removal in the bin of the node with an ID.
func IsErased(e *meta.Erasure, node string, r *Record) bool {
	switch {
	case r.ID == e.Removal:
		return r.Reason != api.History || r.At <= e.At
	case r.Reason == api.Undefined:
		return slices.ContainsFunc(e.Queues, func(id uint64) bool { return undefinedID(node, id) == r.ID })
	case r.Reason == api.Changed: // it may have the definitions of other virtual hosts, so only its edits for the erased one go
		return false
	case e.Vhost == "" || r.tenant() != Tenant{e.Vhost, e.Birth}:
		return false
	case e.Kind == "":
		return true
	}
	isNamesake := !r.InVhost && r.Name == e.Name && (r.Kind == api.RemovedExchange) == (e.Kind == string(api.RemovedExchange))
	return isNamesake && (r.At <= e.At || (len(r.Queues) > 0 && slices.Equal(r.Queues, e.Queues)))
}

// applyErasures forgets what users have erased while this node did not answer.
func (b *Bin) applyErasures() {
	erasures := b.node.View().Erasures()
	if len(erasures) == 0 {
		return
	}
	var erased []*removal
	b.mu.Lock()
	for _, x := range b.removals {
		if slices.ContainsFunc(erasures, func(e meta.Erasure) bool { return IsErased(&e, b.node.ID(), &x.parts[0].Record) }) {
			b.unlist(x)
			erased = append(erased, x)
		}
	}
	b.mu.Unlock()
	for _, x := range sorted(erased) {
		b.erase(x)
	}
}
