package linkrunner

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"amqpd/internal/cluster/meta"
)

// In a cluster each link has at most one owner, recorded as a meta.Link. The Raft leader assigns links
// that have none. An owner releases a link when its run is over, so one run is one epoch.
//
// A node can be marked as down while it still has a lease, if its port seemed to refuse connections. The
// leader therefore takes a link from such a node only after any lease must have run out.

const (
	// linkLeaseWait is the length of a lease, plus a margin for clocks that run at different speeds.
	linkLeaseWait = 2200 * time.Millisecond
	// linkProposalTimeout limits one proposal, and so what a handover adds to a stop. The next pass retries.
	linkProposalTimeout = 2 * time.Second
	// linksPerCommand keeps Raft entries small.
	linksPerCommand = 1000
)

// linkOwners holds what the runner needs to change the owners of links.
type linkOwners struct {
	proposing    context.Context
	endProposals context.CancelFunc

	mu      sync.Mutex
	changed map[string]time.Time // guarded by mu: by node ID, when its record last changed
	all     time.Time            // guarded by mu: when any record may last have changed unnoticed
	gone    map[string]bool      // guarded by mu: the IDs passed to Runner.NodeGone since they were last alive
}

// follow notes that the records of nodes have changed.
func (o *linkOwners) follow(nodes []string, snapshot bool) {
	if len(nodes) == 0 && !snapshot {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, id := range nodes {
		o.changed[id] = time.Now()
	}
	if snapshot {
		o.all = time.Now()
	}
}

// abandoned reports whether the owner of l can no longer publish.
func (o *linkOwners) abandoned(view *meta.View, l *meta.Link, now time.Time) bool {
	if n, known := view.Node(l.Node); known && n.Process != l.Process {
		return true // two processes never share a data directory
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	return !view.OwnerRuns(l) && now.Sub(o.changed[l.Node]) >= linkLeaseWait && now.Sub(o.all) >= linkLeaseWait
}

// NodeGone tells the Raft leader's runner that a fenced node has crashed, or has been silent for too long.
func (r *Runner) NodeGone(id string) {
	r.owners.mu.Lock()
	defer r.owners.mu.Unlock()
	r.owners.gone[id] = true
}

// noteReturns undoes NodeGone for those of nodes that are alive again or removed. Other changes must not, because a
// leader reports a node only once. A snapshot may hide a return, and only a follower gets one.
func (o *linkOwners) noteReturns(view *meta.View, nodes []string, snapshot bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if snapshot {
		clear(o.gone)
	}
	for _, id := range nodes {
		n, known := view.Node(id)
		if !known || n.Alive {
			delete(o.gone, id)
		}
	}
}

// mayReturn reports whether the owner of l may only be frozen or cut off, and still have the link's connections.
func (o *linkOwners) mayReturn(view *meta.View, l *meta.Link) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	n, known := view.Node(l.Node)
	return known && n.Process == l.Process && !n.Replaced && !o.gone[l.Node]
}

// propose commits commands in order, until one fails. It bypasses the audit log, because no one changed
// a definition.
func (r *Runner) propose(ctx context.Context, commands []meta.Command) {
	for _, c := range commands {
		if err := r.host.Record(ctx, linkProposalTimeout, c); err != nil {
			r.node.Log().Debug("could not change the owners of links", slog.Any("error", err))
			return
		}
	}
}

// settleOwners returns the commands that release this node's finished links and, on the Raft leader,
// assign those without an owner. REQUIRES mu.
func (r *Runner) settleOwners(view *meta.View, now time.Time) []meta.Command {
	var release, assign []meta.Link
	leads := len(r.wanted) > 0 && r.node.LeadsCluster()
	for l := range view.Links() {
		key := linkKey{LinkKey: l.LinkKey}
		w, run := r.wanted[key], r.runs[key]
		switch {
		case l.Node != r.node.ID() || !view.OwnerRuns(l):
			if w == nil && r.knows(l.Kind) && r.owners.abandoned(view, l, now) {
				release = append(release, *l)
			}
		case run != nil:
			if run.record != *l || !run.over() {
				continue
			}
			release = append(release, *l)
			// Only this node has the link's counts, so the link stays here through a pause.
			if self, known := view.Node(l.Node); known && self.TakesLinks() && w != nil && run.isToggled() {
				assign = append(assign, meta.Link{LinkKey: l.LinkKey, Node: l.Node, Process: l.Process})
			}
		case w == nil:
			if r.knows(l.Kind) {
				release = append(release, *l)
			}
		default:
			if _, here := r.placedHere(view, key, w); !here {
				release = append(release, *l)
			}
		}
	}
	if leads {
		var open []meta.Link
		for key, w := range r.wanted {
			if key.static || w.Pinned {
				continue
			}
			if l, owned := view.Link(key.LinkKey); !owned {
				open = append(open, meta.Link{LinkKey: key.LinkKey})
			} else if r.owners.abandoned(view, l, now) && (!w.Exclusive || !r.owners.mayReturn(view, l)) {
				open = append(open, *l)
			}
		}
		assign = append(assign, r.place(view, open, "")...)
	}
	return linkCommands(release, assign)
}

// allOwned reports whether every link that needs an owner has one, and no record is of a process that is gone.
// REQUIRES mu.
func (r *Runner) allOwned(view *meta.View) bool {
	for l := range view.Links() {
		if !view.OwnerRuns(l) {
			return false
		}
	}
	for key, w := range r.wanted {
		if _, owned := view.Link(key.LinkKey); !owned && !key.static && !w.Pinned {
			return false
		}
	}
	return true
}

// knows reports whether a kind was added. REQUIRES mu.
func (r *Runner) knows(kind string) bool {
	return slices.ContainsFunc(r.kinds, func(k *LinkKind) bool { return k.Name == kind })
}

// place chooses a node other than except for each of the wanted links: the leader of its queue, or else
// the node with the fewest links. It returns nil if no node takes links. REQUIRES mu.
func (r *Runner) place(view *meta.View, links []meta.Link, except string) []meta.Link {
	nodes := slices.DeleteFunc(slices.Collect(view.Nodes()), func(n *meta.Node) bool { return !n.TakesLinks() || n.ID == except })
	if len(nodes) == 0 || len(links) == 0 {
		return nil
	}
	load := map[string]int{}
	for l := range view.Links() {
		load[l.Node]++
	}
	slices.SortFunc(links, func(a, b meta.Link) int { return a.Compare(b.LinkKey) })
	for i := range links {
		l := &links[i]
		to := queueLeader(view, l.Vhost, r.wanted[linkKey{LinkKey: l.LinkKey}].Queue)
		if !slices.Contains(nodes, to) {
			to = slices.MinFunc(nodes, func(a, b *meta.Node) int { return load[a.ID] - load[b.ID] })
		}
		l.Node, l.Process = to.ID, to.Process
		load[to.ID]++
	}
	return links
}

// linkCommands returns the commands that release some links and then assign others. Few enough of them
// are one entry, so that nothing can come between.
func linkCommands(release, assign []meta.Link) (commands []meta.Command) {
	for some := range slices.Chunk(release, linksPerCommand) {
		commands = append(commands, meta.ReleaseLinks{Links: some})
	}
	for some := range slices.Chunk(assign, linksPerCommand) {
		commands = append(commands, meta.AssignLinks{Links: some})
	}
	if len(commands) == 2 {
		return []meta.Command{meta.Batch{Commands: commands}}
	}
	return commands
}

// handOver gives this node's links, whose runs are over, to other nodes. It chooses them itself, because
// the Raft leader does not know yet that this node stops.
func (r *Runner) handOver(ctx context.Context) {
	if r.node.Single() || !r.node.HoldsLease() {
		return
	}
	r.mu.Lock()
	view := r.derive()
	var release, open []meta.Link
	for l := range view.Links() {
		if l.Node != r.node.ID() {
			continue
		}
		release = append(release, *l)
		if r.wanted[linkKey{LinkKey: l.LinkKey}] != nil {
			open = append(open, meta.Link{LinkKey: l.LinkKey})
		}
	}
	commands := linkCommands(release, r.place(view, open, r.node.ID()))
	r.mu.Unlock()
	r.propose(ctx, commands)
}
