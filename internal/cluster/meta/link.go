package meta

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"iter"
	"strings"
)

// LinkKey identifies a link: a shovel or a federation link. Which links should exist follows from
// parameters and policies, and is not this package's concern.
type LinkKey struct{ Vhost, Kind, Name string }

// Compare orders keys by virtual host, kind and name.
func (k LinkKey) Compare(other LinkKey) int {
	return cmp.Or(cmp.Compare(k.Vhost, other.Vhost), cmp.Compare(k.Kind, other.Kind), cmp.Compare(k.Name, other.Name))
}

// Link records which process owns a link. It exists from AssignLinks to ReleaseLinks, even if the link's
// definition or virtual host is deleted meanwhile, because the owner may still be publishing. Like a
// placement, it exists only in a cluster.
type Link struct {
	LinkKey
	Epoch   uint64 // numbers the assignments of all links, so it is never reused
	Node    string // the owner's ID
	Process uint64
}

func (l *Link) code(c *coder) {
	c.str(&l.Vhost)
	c.str(&l.Kind)
	c.str(&l.Name)
	c.uint64(&l.Epoch)
	c.str(&l.Node)
	c.uint64(&l.Process)
}

func lessLink(a, b *Link) bool { return a.Compare(b.LinkKey) < 0 }

// linkEpoch is the last Link.Epoch that was assigned.
type linkEpoch uint64

func (e *linkEpoch) code(c *coder) { c.uint64((*uint64)(e)) }

// AssignLinks gives each link to the process that its entry names, in a new epoch. An entry's Epoch is
// that of the record that it replaces, or 0 if there is none. An entry is skipped unless that is still
// true, the previous owner is gone, and the new one is running and takes links.
type AssignLinks struct{ Links []Link }

// ReleaseLinks removes the records that are still as listed. An owner proposes it once its link has
// ended, and the Raft leader for an owner that is gone.
type ReleaseLinks struct{ Links []Link }

// FinishLink deletes the parameter of a link that has done its work. It fails with ErrChanged if the
// parameter has another value, or if the link has a different record. On a standalone node Link is ignored.
type FinishLink struct {
	Link      Link
	Parameter Parameter
}

func (c AssignLinks) code(k *coder) Command  { k.links(&c.Links); return c }
func (c ReleaseLinks) code(k *coder) Command { k.links(&c.Links); return c }
func (c FinishLink) code(k *coder) Command   { c.Link.code(k); c.Parameter.code(k); return c }

func (c *coder) links(list *[]Link) {
	listLength(c, list)
	for i := range *list {
		(*list)[i].code(c)
	}
}

func (c AssignLinks) describe() Description {
	return Description{"link.assign", "", "", fmt.Sprintf("links=%d", len(c.Links))}
}

func (c ReleaseLinks) describe() Description {
	return Description{"link.release", "", "", fmt.Sprintf("links=%d", len(c.Links))}
}

func (c FinishLink) describe() Description { return c.deletion().describe() }

func (c FinishLink) deletion() DeleteParameter {
	return DeleteParameter{c.Parameter.Vhost, c.Parameter.Component, c.Parameter.Name}
}

func (c AssignLinks) apply(t *txn) error {
	for _, l := range c.Links {
		old, owned := t.next.Link(l.LinkKey)
		if owned && (old.Epoch != l.Epoch || t.next.OwnerRuns(old)) || !owned && l.Epoch != 0 {
			continue
		}
		if n, known := t.next.Node(l.Node); !known || !n.TakesLinks() || n.Process != l.Process {
			continue
		}
		own := t.ownCluster()
		own.linkEpoch++
		l.Epoch = uint64(own.linkEpoch)
		own.links.put(t.owner, &l)
		t.result.Links = true
	}
	return nil
}

func (c ReleaseLinks) apply(t *txn) error {
	for _, l := range c.Links {
		if t.next.Owns(l) {
			t.ownCluster().links.remove(t.owner, &l)
			t.result.Links = true
		}
	}
	return nil
}

func (c FinishLink) apply(t *txn) error {
	p := &c.Parameter
	now, exists := t.next.Parameter(p.Vhost, p.Component, p.Name)
	if exists && !bytes.Equal(now.Value, p.Value) || t.next.cluster != nil && !t.next.Owns(c.Link) {
		return &Error{Err: ErrChanged, Kind: "parameter", Vhost: p.Vhost, Name: p.Name}
	}
	return c.deletion().apply(t)
}

// restoringParameter names the global parameter that exists while a restore is unfinished.
const restoringParameter = "internal_restoring"

// RecordRestoring returns the command that records the beginning or the end of a restore.
func RecordRestoring(begins bool) Command {
	if !begins {
		return DeleteGlobalParameter{Name: restoringParameter}
	}
	return PutGlobalParameter{Parameter: GlobalParameter{Name: restoringParameter, Value: []byte("true")}}
}

// Restoring reports whether a restore has begun and not ended. No link runs meanwhile.
func (v *View) Restoring() bool {
	_, restoring := v.globals.get(restoringParameter)
	return restoring
}

// positionPrefix begins the names of the global parameters that say how far links have come.
const positionPrefix = "internal_link_position_"

// RecordLinkPosition returns the command that stores a link's position, or deletes it for nil.
func RecordLinkPosition(name string, value json.RawMessage) Command {
	if value == nil {
		return DeleteGlobalParameter{Name: positionPrefix + name}
	}
	return PutGlobalParameter{Parameter: GlobalParameter{Name: positionPrefix + name, Value: value}}
}

// LinkPosition returns a link's position, or nil.
func (v *View) LinkPosition(name string) json.RawMessage {
	if p, exists := v.globals.get(positionPrefix + name); exists {
		return p.Value
	}
	return nil
}

// LinkPositions returns the positions of all links, by name.
func (v *View) LinkPositions() map[string]json.RawMessage {
	all := map[string]json.RawMessage{}
	for p := range v.globals.all() {
		if name, is := strings.CutPrefix(p.Name, positionPrefix); is {
			all[name] = p.Value
		}
	}
	return all
}

// isProgress reports whether a global parameter records progress. It changes often, and nothing follows from that.
func isProgress(name string) bool {
	return strings.HasPrefix(name, positionPrefix) || strings.HasPrefix(name, tablePrefix) || strings.HasPrefix(name, attendedPrefix) ||
		strings.HasPrefix(name, loadsPrefix)
}

// TakesLinks reports whether links may run on the node: it is alive, no witness, and not being drained.
func (n *Node) TakesLinks() bool { return n.accepting() }

// Link looks up the record of a link's owner.
func (v *View) Link(key LinkKey) (*Link, bool) {
	if v.cluster == nil {
		return nil, false
	}
	return v.cluster.links.items.Get(&Link{LinkKey: key})
}

// Links iterates over the records of all links, in key order.
func (v *View) Links() iter.Seq[*Link] {
	if v.cluster == nil {
		return func(func(*Link) bool) {}
	}
	return v.cluster.links.all()
}

// Owns reports whether l is the current record of its link.
func (v *View) Owns(l Link) bool {
	now, owned := v.Link(l.LinkKey)
	return owned && *now == l
}

// OwnerRuns reports whether the process that owns l is registered and not fenced.
func (v *View) OwnerRuns(l *Link) bool {
	n, known := v.Node(l.Node)
	return known && n.Alive && n.Process == l.Process
}

// linkRecords yields the records of links. A cluster that never had a link has none, so that earlier
// releases can read its snapshots.
func (v *View) linkRecords(yield func(string, record)) {
	if v.cluster == nil || v.cluster.linkEpoch == 0 {
		return
	}
	yield(linkEpochKey, &v.cluster.linkEpoch)
	for l := range v.Links() {
		yield(linkKey(l), l)
	}
}

func (l *load) link(value []byte) (string, error) {
	link := &Link{}
	err := l.decode(value, link)
	l.txn.ownCluster().links.put(l.txn.owner, link)
	return linkKey(link), err
}

func (l *load) linkEpoch(value []byte) (string, error) {
	return linkEpochKey, l.decode(value, &l.txn.ownCluster().linkEpoch)
}
