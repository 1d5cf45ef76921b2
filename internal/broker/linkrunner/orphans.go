package linkrunner

import (
	"amqpd/internal/cluster/meta"
)

// Every node looks for the queues that links have left behind, because a link may be deleted while no node runs it.
// Each deletes those that it leads.

// Orphan is a queue that no link needs any more.
type Orphan struct {
	ID      uint64
	IfEmpty bool // its link still exists, so the queue stays for as long as it has messages
	NotYet  bool // its successor gets no messages yet, so it stays, and the next pass looks again
}

// findOrphans sets orphans, if a search is due. view must be what derive has returned. REQUIRES mu.
func (r *Runner) findOrphans(view *meta.View) {
	r.orphans, r.searched = nil, view
	if !r.searchDue || view.Restoring() { // a restore may create a queue before its link
		return
	}
	for _, kind := range r.kinds {
		if kind.Orphans == nil {
			continue
		}
		var defined []LinkSpec
		for _, w := range r.wanted {
			if w.kind == kind {
				defined = append(defined, w.LinkSpec)
			}
		}
		r.orphans = append(r.orphans, kind.Orphans(view, defined)...)
	}
	r.searchDue = len(r.orphans) > 0
}

// deleteOrphans deletes what the last pass has found. The next pass finds again what remains.
func (r *Runner) deleteOrphans() {
	if len(r.orphans) > 0 && r.node.CatchUpContext(r.owners.proposing) == nil { // without a majority, attempts would pile up
		r.host.DeleteOrphans(r.searched, r.orphans)
	}
}
