package broker

import (
	"cmp"
	"log/slog"
	"math"
	"slices"
	"strings"
	"time"

	"amqpd/amqp"
	"amqpd/broker/internal/peer"
	"amqpd/broker/internal/retained"
	"amqpd/cluster/meta"
	"amqpd/protocol"
)

// A session that ends while its client is offline has no connection to clean up after it. Its own queues expire by
// x-expires. sessionReaper removes the rest: its memberships in shared queues, shared queues without members, and
// queues that cannot expire because their node is down.
//
// It counts time from its own observations. So a restart or a restore can delay a removal, but not hasten it.

const (
	// reapInterval is the time between two rounds.
	reapInterval = time.Second
	// maxMemberCheck is the longest time between two checks of a member. It is less for a short expiry.
	maxMemberCheck = time.Minute
)

// sessionReaper belongs to its goroutine.
type sessionReaper struct {
	b       *Broker
	shared  map[uint64]*sharedWatch // by queue ID; nil before the first round
	members map[*meta.Binding]*membership
	down    map[uint64]time.Time // by queue ID: since when it has had no leader
	view    *meta.View           // that shared and members were read from
}

// sharedWatch is the reaper's state of a shared queue.
type sharedWatch struct {
	// inherited means that an earlier process or leader may have had its consumers. Any other queue waits for its
	// first one, because a restore may be filling it.
	inherited bool
	unused    bool // it had neither members nor consumers in the last round
}

// membership is the reaper's state of a persistent member's binding.
type membership struct {
	client  string
	expires time.Duration
	stamp   int64     // of the session's state, which every connection writes
	offline time.Time // since when it has been offline with that stamp; zero if it is not
	checkAt time.Time
}

// reapSessions runs until the broker stops.
func (b *Broker) reapSessions() {
	for r := (sessionReaper{b: b}); b.node.Context().Err() == nil; b.node.Sleep(reapInterval) {
		r.read(b.state.View())
		if len(r.shared) == 0 && !r.anyNodeDown() && len(r.down) == 0 {
			continue
		}
		if b.cluster != nil && (b.node.AnyNodeSilent() || !b.node.Enabled(peer.FeatureHoldings)) { // a client may be connected unseen
			r.restartClocks()
			continue
		}
		if r.leads() {
			r.expireMembers()
			r.expireUnavailable()
		} else {
			r.restartClocks()
		}
		r.deleteUnused()
	}
}

// read updates the watches from the definitions.
func (r *sessionReaper) read(view *meta.View) {
	if view == r.view {
		return
	}
	shared, members := map[uint64]*sharedWatch{}, map[*meta.Binding]*membership{}
	for v := range view.Vhosts() {
		for q := range queuesWithPrefix(view, v.Name, protocol.SharedQueuePrefix) {
			if !strings.HasSuffix(q.Name, protocol.SharedQueueSuffix) {
				continue
			}
			shared[q.ID] = cmp.Or(r.shared[q.ID], &sharedWatch{inherited: r.shared == nil})
			for client, d := range membersOf(view, q) {
				if expires := durationIn(d.Arguments, protocol.MemberExpiresArgument, expiresOf(q)); expires > 0 {
					members[d] = cmp.Or(r.members[d], &membership{client: client, expires: expires})
				}
			}
		}
	}
	r.view, r.shared, r.members = view, shared, members
}

func expiresOf(q *meta.Queue) time.Duration { return durationIn(q.Arguments, "x-expires", 0) }

// durationIn returns an argument that is in milliseconds, or def.
func durationIn(arguments amqp.Table, name string, def time.Duration) time.Duration {
	v, _ := arguments.Get(name)
	if ms, is := v.Int(); is {
		return time.Duration(min(ms, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
	}
	return def
}

func hasMembers(view *meta.View, q *meta.Queue) bool {
	for range membersOf(view, q) {
		return true
	}
	return false
}

func (r *sessionReaper) restartClocks() {
	r.down = nil
	for _, w := range r.members {
		w.offline = time.Time{}
	}
}

func (r *sessionReaper) anyNodeDown() bool {
	for n := range r.view.Nodes() {
		if !n.Alive {
			return true
		}
	}
	return false
}

// leads reports whether this node does the work for the whole cluster. That is the first live one with a table.
func (r *sessionReaper) leads() bool {
	for n := range r.view.Nodes() {
		if r.b.cluster != nil && n.Alive && !n.Witness {
			return n.ID == r.b.node.ID()
		}
	}
	return r.b.cluster == nil
}

// expireMembers checks the members that are due.
func (r *sessionReaper) expireMembers() {
	due, now := map[string][]*meta.Binding{}, time.Now()
	for d, w := range r.members {
		if !now.Before(w.checkAt) {
			due[d.Vhost] = append(due[d.Vhost], d)
		}
	}
	for vhost, list := range due {
		for some := range slices.Chunk(list, peer.CommandsPerProposal) {
			if r.checkMembers(vhost, some) != nil {
				return // the next round retries
			}
		}
	}
}

// checkMembers removes those of the bindings whose sessions have expired.
func (r *sessionReaper) checkMembers(vhost string, bindings []*meta.Binding) error {
	b := r.b
	var ids []string
	for _, d := range bindings {
		ids = append(ids, r.members[d].client)
	}
	connected, err := b.clients.Connected(vhost, ids)
	if err != nil {
		return err
	}
	v, _ := r.view.Vhost(vhost)
	scope, now := retained.Vhost{Name: vhost, Birth: v.Birth}, time.Now()
	var binds, unbinds []meta.Command
	for _, d := range bindings {
		w := r.members[d]
		if w.expired(now, connected[w.client], b.table.SessionStamp(scope, w.client)) {
			plain := *d // for the members without a persistent session
			plain.Arguments = nil
			binds, unbinds = append(binds, meta.NewBind(plain)), append(unbinds, meta.Unbind{Binding: *d})
		}
	}
	t := b.acquire()
	defer b.release(t)
	if err := b.changeBindings(t, binds); err != nil { // first, so that no message falls between
		return err
	}
	return b.changeBindings(t, unbinds)
}

// expired records a check, and reports whether the session has expired. stamp is 0 if it has no state.
func (w *membership) expired(now time.Time, connected bool, stamp int64) bool {
	const checksPerExpiry = 8
	w.checkAt = now.Add(min(w.expires/checksPerExpiry, maxMemberCheck))
	switch {
	case connected:
		w.offline = time.Time{}
		return false
	case w.offline.IsZero(), stamp != 0 && stamp != w.stamp:
		w.offline, w.stamp = now, stamp
	}
	return now.Sub(w.offline) >= w.expires
}

// expireUnavailable deletes the queues without a leader that their sessions no longer need. Such a queue has no
// consumer, and fails the publishers of its topics.
func (r *sessionReaper) expireUnavailable() {
	before, view, now := r.down, r.b.state.View(), time.Now()
	r.down = map[uint64]time.Time{}
	if !r.anyNodeDown() {
		return
	}
	var ids []uint64
	for v := range view.Vhosts() {
		for q := range queuesWithPrefix(view, v.Name, protocol.SessionQueuePrefix) {
			if home, _, _ := view.HomeOf(q.ID); home == nil || home.Alive {
				continue
			}
			r.down[q.ID] = cmp.Or(before[q.ID], now)
			expires := expiresOf(q)
			if r.shared[q.ID] != nil {
				if hasMembers(view, q) {
					continue
				}
				expires = reapInterval
			}
			if p, _ := view.Placement(q.ID); expires > 0 && p.Target.Len() > 1 { // its consumers wait for a promotion
				expires += forwardTimeout
			}
			if expires > 0 && now.Sub(r.down[q.ID]) >= expires {
				ids = append(ids, q.ID)
			}
		}
	}
	for some := range slices.Chunk(ids, peer.CommandsPerProposal) {
		if r.b.Apply(meta.DeleteQueues{IDs: some}) != nil {
			return // the next round retries
		}
		r.b.log.Info("deleted the queues of sessions that have ended while their node is down", slog.Int("queues", len(some)))
	}
}

// deleteUnused deletes this node's shared queues that have had neither members nor consumers in two rounds.
func (r *sessionReaper) deleteUnused() {
	b, view := r.b, r.b.state.View()
	var unused []*localQueue
	for id, w := range r.shared {
		var q *localQueue
		if ref := b.queueByID(id); ref != nil {
			q = ref.here()
		}
		if q == nil {
			w.inherited, w.unused = true, false
			continue
		}
		_, consumers := q.counters()
		was := w.unused
		w.unused = consumers == 0 && (w.inherited || q.consumed.Load()) && !hasMembers(view, q.def.Load())
		if was && w.unused && len(unused) < peer.CommandsPerProposal {
			unused = append(unused, q)
		}
	}
	t := b.acquire()
	defer b.release(t)
	if todo, _, err := b.proposeDeleteAll(unused, t, condition{ifUnused: true}); err == nil { // or the next round retries
		b.finish(t, todo, nil)
	}
}
