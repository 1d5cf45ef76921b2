package meta

// txn is a state change in progress: the next view, still unpublished, and the result so far.
// Discarding a txn rolls it back.
type txn struct {
	owner  *owner
	next   View
	result Result
}

func begin(base *View) *txn {
	t := &txn{owner: &owner{}, next: *base}
	t.next.cache = nil
	return t
}

// end returns the new view. The transaction must not be used afterwards, because its trees are now
// shared.
func (t *txn) end() *View {
	view := t.next
	view.cache = new(summaryCache)
	return &view
}

// vhost returns a virtual host that the transaction may modify in place.
func (t *txn) vhost(name string) (*vhostState, bool) {
	v, ok := t.next.vhosts.get(name)
	if !ok || v.owner == t.owner {
		return v, ok
	}
	changed := *v
	changed.owner = t.owner
	t.next.vhosts.put(t.owner, v.info.Name, &changed)
	return &changed, true
}

func (t *txn) addVhost(name string) *vhostState {
	v := newVhostState(t.owner)
	t.next.vhosts.put(t.owner, name, v)
	return v
}

// store adds a change that writes r under key.
func (t *txn) store(key string, r record) {
	t.result.Changes = append(t.result.Changes, Change{key, encodeRecord(r)})
}

// set and cleared record a changed setting in the result.
func (t *txn) set(kind, vhost, name string)     { t.setting(Setting{Kind: kind, Vhost: vhost, Name: name}) }
func (t *txn) cleared(kind, vhost, name string) { t.setting(Setting{kind, vhost, name, true}) }
func (t *txn) setting(s Setting)                { t.result.Settings = append(t.result.Settings, s) }

// forget adds a change that deletes key.
func (t *txn) forget(key string) {
	t.result.Changes = append(t.result.Changes, Change{Key: key})
}
