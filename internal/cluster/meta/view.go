package meta

import "iter"

// View is an immutable snapshot of the state and needs no lock. The objects that it returns are shared
// and must not be modified. Lookups in a missing virtual host find nothing.
type View struct {
	vhosts      index[*vhostState]
	users       index[*User]
	globals     index[*GlobalParameter]
	globalBytes int // total size of the global parameters; see rulesFit
	queuesByID  tree[idEntry]
	queueIDs    queueIDs
	cluster     *cluster      // nil on a standalone node
	cache       *summaryCache // nil within a txn
}

func newView() *View {
	return &View{
		vhosts:     newIndex[*vhostState](),
		users:      newIndex[*User](),
		globals:    newIndex[*GlobalParameter](),
		queuesByID: newTree(lessID),
	}
}

// After returns the view that would result from applying c, or v itself if c is refused.
func (v *View) After(c Command) *View {
	t := begin(v)
	if c.apply(t) != nil {
		return v
	}
	return t.end()
}

func (v *View) empty() bool {
	return v.vhosts.len()+v.users.len()+v.globals.len() == 0 && v.queueIDs.last == 0
}

// records iterates over the records for Dump and DumpAll. An object comes after those that it refers
// to, and otherwise in name order.
func (v *View) records(all bool) iter.Seq2[string, record] {
	return func(yield func(string, record) bool) {
		ok := true
		each := func(key string, r record) { ok = ok && yield(key, r) }
		if v.queueIDs.reserved > 0 {
			n := v.queueIDs
			if !all {
				n = *n.afterRestart()
			}
			each(queueIDsKey, &n)
		}
		for p := range v.globals.all() {
			each(globalParameterKey(p), p)
		}
		for u := range v.users.all() {
			each(userKey(u.Name), u)
		}
		for vhost := range v.vhosts.all() {
			for key, r := range vhost.records(all) {
				if each(key, r); !ok {
					return
				}
			}
		}
		if !all {
			return
		}
		for n := range v.Nodes() {
			each(nodeKey(n), n)
		}
		v.linkRecords(each)
		for p := range v.Placements() {
			if each(placementKey(p), p); !ok {
				return
			}
		}
	}
}

// records iterates over the durable records of a virtual host, and also the transient ones if all is
// set.
func (v *vhostState) records(all bool) iter.Seq2[string, record] {
	return func(yield func(string, record) bool) {
		if !yield(vhostKey(v.info.Name), v.info) || !v.rules(yield) {
			return
		}
		for x := range v.exchanges.all() {
			if (all || x.Durable) && !isPredeclared(x.Name) && !yield(exchangeKey(x), x) {
				return
			}
		}
		for q := range v.allQueues() {
			if (all || q.Durable) && !yield(queueKey(q), q) {
				return
			}
		}
		for b := range v.bySource.all() {
			if (all || b.durable) && !yield(bindingKey(b), b) {
				return
			}
		}
	}
}

// rules yields the permissions, parameters and policies, and reports whether to continue.
func (v *vhostState) rules(yield func(string, record) bool) bool {
	for p := range v.permissions.all() {
		if !yield(permissionKey(p), p) {
			return false
		}
	}
	for p := range v.topicPermissions.all() {
		if !yield(topicPermissionKey(p), p) {
			return false
		}
	}
	for p := range v.parameters.all() {
		if !yield(parameterKey(p), p) {
			return false
		}
	}
	for _, operator := range []bool{false, true} {
		list := *v.policyList(operator)
		for i := range list {
			if !yield(policyKey(&list[i], operator), policyRecord{&list[i]}) {
				return false
			}
		}
	}
	return true
}

// Dump calls f with every durable record, and stops at the first error from f. Equal states produce
// the same pairs in the same order. Applying the Changes of every command since New to a map yields
// the same pairs.
func (v *View) Dump(f func(Change) error) error { return v.dump(false, f) }

// DumpAll is like Dump, but includes transient queues, exchanges and bindings, and a cluster's nodes
// and placements. A state loaded from its pairs is identical to this one, as a Raft snapshot requires.
func (v *View) DumpAll(f func(Change) error) error { return v.dump(true, f) }

func (v *View) dump(all bool, f func(Change) error) error {
	for key, r := range v.records(all) {
		if err := f(Change{key, encodeRecord(r)}); err != nil {
			return err
		}
	}
	return nil
}
