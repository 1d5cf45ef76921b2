package bin

import (
	"cmp"
	"maps"
	"slices"

	"amqpd/internal/api"
	"amqpd/internal/cluster/meta"
	"amqpd/store"
)

// A change of the definitions is a removal without messages. The node that has proposed a commit keeps its edits as one part, and
// all commits of one request or operation have the same ID. restore.go decides what an undo does with the edits.

const (
	// maxAdded limits the additions that a node lists for one removal. They are only shown, and a restore may add any number.
	maxAdded = 1000
	// maxClientBytes limits the changes that clients have made in one virtual host.
	maxClientBytes = 16 << 20
)

// KeepEdits adds the edits of one commit to the removal that a record names, and reports whether the bin has kept any. A part that
// has only additions stays in memory.
func (b *Bin) KeepEdits(g *store.Group, r Record, edits []Edit) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	hasLoss := false
	x, added := b.removals[r.ID], 0
	edits = slices.DeleteFunc(edits, func(e Edit) bool {
		if !e.IsAdded || (x != nil && x.lost[string(e.Key)] != nil) {
			hasLoss = true
			return false
		}
		added++
		return added > maxAdded || (x != nil && x.added+added > maxAdded)
	})
	if len(edits) == 0 || !b.admits(&r, usageOf(edits)) {
		return false
	}
	r.Kind, r.Step, r.Edits = api.RemovedDefinitions, b.number(), edits
	p := b.partFor(&r)
	p.of.added += added
	if hasLoss {
		b.writeRecord(g, p)
	}
	if b.isOverBounds() {
		b.Review()
	}
	return true
}

// takeInEdits moves the edits of a new part out of its record, because they shrink and a record does not change. REQUIRES mu.
func (b *Bin) takeInEdits(p *part) {
	x := p.of
	p.edits, p.Edits = p.Edits, nil
	b.count(p, usageOf(p.edits), 1)
	for i := range p.edits {
		if e := &p.edits[i]; !e.IsAdded {
			if x.lost == nil {
				x.lost = map[string]*part{}
			}
			x.lost[string(e.Key)] = p
		}
	}
	if p.ByClient && len(x.parts) == 1 {
		b.byClients[p.Vhost] = append(b.byClients[p.Vhost], x)
	}
}

// unlistEdits is the part of unlist for a removal with edits. REQUIRES mu.
func (b *Bin) unlistEdits(x *removal) {
	if p := x.parts[0]; p.ByClient {
		b.byClients[p.Vhost] = slices.DeleteFunc(b.byClients[p.Vhost], func(other *removal) bool { return other == x })
		if len(b.byClients[p.Vhost]) == 0 {
			delete(b.byClients, p.Vhost)
		}
	}
}

// recentClientRemovals is how many of a virtual host's newest removals by clients Rebound looks at. The next minutes of a client
// that binds and unbinds all day are among them, and the cost of a bind does not grow with the day.
const recentClientRemovals = 16

// Rebound takes a binding out of the bin that a client has lately removed, because the binding exists again.
func (b *Bin) Rebound(binding *meta.Binding) {
	b.mu.Lock()
	recent := b.byClients[binding.Vhost]
	if len(recent) == 0 {
		b.mu.Unlock()
		return
	}
	key := meta.Define(meta.NewBind(*binding)).Key
	var parts []*part
	for _, x := range recent[max(len(recent)-recentClientRemovals, 0):] {
		if p := x.lost[key]; p != nil {
			parts = append(parts, p)
		}
	}
	b.mu.Unlock()
	for _, p := range parts {
		b.takeEdits(p, map[string]bool{key: true})
		b.dropIfSpent(p.of)
	}
}

// Taking asks a node to take out of its bin what an undo has restored.
type Taking struct {
	ID   string
	Keys [][]byte // of the removal's edits
	// Deletions has the IDs of deletions whose definitions are back. The node drops those of them that have no messages.
	Deletions []string
}

// Take durably carries out a Taking.
func (b *Bin) Take(t Taking) bool {
	keys := make(map[string]bool, len(t.Keys))
	for _, key := range t.Keys {
		keys[string(key)] = true
	}
	var parts []*part
	var touched []*removal
	b.mu.Lock()
	if x := b.removals[t.ID]; x != nil {
		parts, touched = slices.Clone(x.parts), append(touched, x)
	}
	for _, id := range t.Deletions {
		if x := b.removals[id]; x != nil && x.used.messages == 0 {
			x.parts[0].undone, touched = true, append(touched, x)
		}
	}
	b.mu.Unlock()
	for _, p := range slices.Backward(parts) {
		b.takeEdits(p, keys)
	}
	for _, x := range touched {
		b.dropIfSpent(x)
	}
	b.store.Wait(b.store.End())
	return true
}

// takeEdits removes the edits with some keys from a part, and replaces its stored record.
func (b *Bin) takeEdits(p *part, keys map[string]bool) {
	g := b.store.Begin()
	b.mu.Lock()
	x, old := p.of, store.Entry{}
	rest := slices.DeleteFunc(slices.Clone(p.edits), func(e Edit) bool { return keys[string(e.Key)] })
	if !x.dropped && len(rest) < len(p.edits) {
		for i := range p.edits {
			if key := string(p.edits[i].Key); keys[key] {
				delete(x.lost, key)
			}
		}
		b.count(p, usageOf(p.edits), -1)
		b.count(p, usageOf(rest), 1)
		p.edits, old, p.stored = rest, p.stored, store.Entry{}
		if len(rest) == 0 {
			b.removeEmptyPart(p)
		} else if old.Seq != 0 {
			b.writeRecord(g, p)
		}
	}
	b.mu.Unlock()
	g.End()
	if old.Seq != 0 {
		b.settle(old.Seq)
		b.store.Release(old.Pos)
	}
}

// removeEmptyPart frees the part of a change, unless it is the first, which describes the removal. REQUIRES mu.
func (b *Bin) removeEmptyPart(p *part) {
	x := p.of
	for i := len(x.parts) - 1; i > 0 && p.Reason == api.Changed; i-- { // it is usually the last
		if x.parts[i] == p {
			b.count(p, p.used, -1)
			x.parts = slices.Delete(x.parts, i, i+1)
			delete(x.byName, p.name())
			return
		}
	}
}

// cutClients keeps the changes by clients within their bound. The user who has the most in a virtual host loses the oldest.
func (b *Bin) cutClients() {
	var evicted []*removal
	b.mu.Lock()
	for _, vhost := range slices.Sorted(maps.Keys(b.byClients)) {
		sum, ofUser := int64(0), map[string]int64{}
		for _, x := range b.byClients[vhost] {
			sum += x.used.records
			ofUser[x.parts[0].User] += x.used.records
		}
		for sum > maxClientBytes {
			x := slices.MinFunc(b.byClients[vhost], func(x, y *removal) int {
				return cmp.Or(cmp.Compare(ofUser[y.parts[0].User], ofUser[x.parts[0].User]), cmp.Compare(x.last, y.last))
			})
			sum -= x.used.records
			ofUser[x.parts[0].User] -= x.used.records
			b.unlist(x)
			evicted = append(evicted, x)
		}
	}
	b.mu.Unlock()
	for _, x := range evicted {
		b.erase(x)
	}
}

// KeepsRetained reports whether the bin has the deletion of a virtual host whose retained messages an undo would bring back.
func (b *Bin) KeepsRetained(id string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	x := b.removals[id]
	if x == nil || b.bounds.NoTransient { // their index takes memory
		return false
	}
	p := x.byName[partName{kind: api.RemovedVhost}]
	return p != nil && !p.undone && !p.Bare
}
