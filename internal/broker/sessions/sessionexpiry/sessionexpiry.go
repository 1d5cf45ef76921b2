package sessionexpiry

import (
	"cmp"
	"errors"
	"iter"
	"log/slog"
	"math"
	"slices"
	"strings"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/broker/stats/undelivered"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/tick"
	"amqpd/internal/protocol"
)

const (
	// reapInterval is the time between two rounds.
	reapInterval = time.Second
	// maxMemberCheck is the longest time between two checks of a member. It is less for a short expiry.
	maxMemberCheck = time.Minute
)

// Host is what the reaper needs of the broker.
type Host interface {
	// Connected returns the set of those clients that are connected to any node.
	Connected(vhost string, ids []string) (map[string]bool, error)
	// SessionStamp returns when a client's session state was last written, or 0 if it has none.
	SessionStamp(v *meta.Vhost, client string) int64
	// Apply changes definitions.
	Apply(meta.Command) error
	// ChangeBindings commits commands as one change, without those that remove a missing binding.
	ChangeBindings(commands []meta.Command) error
	// Consumers returns a queue's number of consumers, and whether it has had any, if this node leads it.
	Consumers(queue uint64) (n int, consumed, led bool)
	// MayOwe reports whether a queue may have dead letters to deliver.
	MayOwe(queue uint64) bool
	// DeleteIfUnused deletes those of this node's queues that have no consumer, and the same bindings as in view. After a
	// failure the next round retries.
	DeleteIfUnused(view *meta.View, queues []uint64)
}

// reaper belongs to its goroutine.
type reaper struct {
	node          *peer.Node
	host          Host
	promotionWait time.Duration
	disrupted     time.Time // peer.Node.LastDisruption in the last round

	shared  map[uint64]*sharedWatch // by queue ID; nil before the first round
	members map[*meta.Binding]*membership
	removed map[*meta.Binding]*membership // those that restoreMembers has yet to check
	down    map[meta.QueueEnd]time.Time   // by queue and epoch: since when it has had no leader
	view    *meta.View                    // that shared and members were read from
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

// Run runs until the node's context ends. promotionWait is how long the consumers of a replicated queue wait
// for its next leader.
func Run(node *peer.Node, host Host, promotionWait time.Duration) {
	r := reaper{node: node, host: host, promotionWait: promotionWait, removed: map[*meta.Binding]*membership{}}
	for ; r.node.Context().Err() == nil; r.node.Sleep(tick.Until(reapInterval)) {
		r.read(r.node.View())
		if len(r.shared) == 0 && !r.anyNodeDown() && len(r.down) == 0 {
			continue
		}
		before := r.disrupted
		r.disrupted = r.node.LastDisruption()
		if r.disrupted.After(before) { // a client may be connected unseen, or unable to connect
			r.restartClocks()
			continue
		}
		if r.leads() {
			r.expireMembers()
			r.expireUnavailable()
		} else {
			r.restartClocks()
		}
		r.restoreMembers()
		r.deleteUnused()
	}
}

// read updates the watches from the definitions.
func (r *reaper) read(view *meta.View) {
	if view == r.view {
		return
	}
	shared, members := map[uint64]*sharedWatch{}, map[*meta.Binding]*membership{}
	for v := range view.Vhosts() {
		for q := range QueuesWithPrefix(view, v.Name, protocol.SharedQueuePrefix) {
			if !strings.HasSuffix(q.Name, protocol.SharedQueueSuffix) {
				continue
			}
			shared[q.ID] = cmp.Or(r.shared[q.ID], &sharedWatch{inherited: r.shared == nil})
			for client, d := range MembersOf(view, q) {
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
	for range MembersOf(view, q) {
		return true
	}
	return false
}

func (r *reaper) restartClocks() {
	r.down = nil
	for _, w := range r.members {
		w.offline = time.Time{}
	}
}

func (r *reaper) anyNodeDown() bool {
	for n := range r.view.Nodes() {
		if !n.Alive {
			return true
		}
	}
	return false
}

// leads reports whether this node does the work for the whole cluster. That is the first live one with a table.
func (r *reaper) leads() bool {
	for n := range r.view.Nodes() {
		if !r.node.Single() && n.Alive && !n.Witness {
			return n.ID == r.node.ID()
		}
	}
	return r.node.Single()
}

// expireMembers checks the members that are due.
func (r *reaper) expireMembers() {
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
func (r *reaper) checkMembers(vhost string, bindings []*meta.Binding) error {
	var ids []string
	for _, d := range bindings {
		ids = append(ids, r.members[d].client)
	}
	connected, err := r.host.Connected(vhost, ids)
	if err != nil {
		return err
	}
	v, _ := r.view.Vhost(vhost)
	now := time.Now()
	var binds, unbinds []meta.Command
	for _, d := range bindings {
		w := r.members[d]
		if w.expired(now, connected[w.client], r.host.SessionStamp(v, w.client)) {
			r.removed[d] = w
			plain := *d // for the members without a persistent session
			plain.Arguments = nil
			binds, unbinds = append(binds, meta.NewBind(plain)), append(unbinds, meta.Unbind{Binding: *d})
		}
	}
	if err := r.host.ChangeBindings(binds); err != nil { // first, so that no message falls between
		return err
	}
	return r.host.ChangeBindings(unbinds)
}

// restoreMembers gives their bindings back to clients that have connected while those were being removed. Such a client has
// found its session whole. Connections are not in the definitions, so the removal itself cannot depend on them.
func (r *reaper) restoreMembers() {
	clients := map[string][]string{} // by virtual host
	for d, w := range r.removed {
		clients[d.Vhost] = append(clients[d.Vhost], w.client)
	}
	connected := map[string]map[string]bool{}
	for vhost, ids := range clients {
		var err error
		connected[vhost], err = r.host.Connected(vhost, ids)
		if err != nil {
			return // the next round retries
		}
	}
	for d, w := range r.removed {
		v, exists := r.view.Vhost(d.Vhost)
		if exists && (connected[d.Vhost][w.client] || w.renewed(r.host.SessionStamp(v, w.client))) {
			err := r.host.ChangeBindings([]meta.Command{meta.NewBind(*d)})
			if err != nil && !errors.Is(err, meta.ErrNotFound) {
				return
			}
		}
		delete(r.removed, d)
	}
}

// renewed reports whether stamp shows a connection since the last check.
func (w *membership) renewed(stamp int64) bool { return stamp != 0 && stamp != w.stamp }

// expired records a check, and reports whether the session has expired. stamp is 0 if it has no state.
func (w *membership) expired(now time.Time, connected bool, stamp int64) bool {
	const checksPerExpiry = 8
	w.checkAt = now.Add(min(w.expires/checksPerExpiry, maxMemberCheck))
	switch {
	case connected:
		w.offline = time.Time{}
		return false
	case w.offline.IsZero(), w.renewed(stamp):
		w.offline, w.stamp = now, stamp
	}
	return now.Sub(w.offline) >= w.expires
}

// expireUnavailable deletes the queues without a leader that their sessions no longer need. Such a queue has no
// consumer, and fails the publishers of its topics.
func (r *reaper) expireUnavailable() {
	before, view, now := r.down, r.node.View(), time.Now()
	r.down = map[meta.QueueEnd]time.Time{}
	if !r.anyNodeDown() {
		return
	}
	var ends []meta.QueueEnd
	for v := range view.Vhosts() {
		for q := range QueuesWithPrefix(view, v.Name, protocol.SessionQueuePrefix) {
			if home, _, _ := view.HomeOf(q.ID); home == nil || home.Alive {
				continue
			}
			p, _ := view.Placement(q.ID)
			end := meta.QueueEnd{Queue: q.ID, Epoch: p.Epoch}
			r.down[end] = cmp.Or(before[end], now)
			expires := expiresOf(q)
			if r.shared[q.ID] != nil {
				if hasMembers(view, q) {
					continue
				}
				expires = reapInterval
			}
			if expires > 0 && p.Target.Len() > 1 { // its consumers wait for a promotion
				expires += r.promotionWait
			}
			if expires <= 0 || now.Sub(r.down[end]) < expires {
				continue
			}
			end.Retire, end.Bindings = r.host.MayOwe(q.ID), view.BindingsSum(q.ID)
			ends = append(ends, end)
		}
	}
	for some := range slices.Chunk(ends, peer.CommandsPerProposal) {
		err := r.host.Apply(meta.EndQueues{Ends: some, Reason: undelivered.SessionEnded.String()})
		if err != nil {
			return // the next round retries
		}
		r.node.Log().Warn("deleted the queues of sessions that have ended while their node is down", slog.Int("queues", len(some)))
	}
}

// deleteUnused deletes this node's shared queues that have had neither members nor consumers in two rounds.
func (r *reaper) deleteUnused() {
	view := r.node.View()
	var unused []uint64
	for id, w := range r.shared {
		q, exists := view.QueueByID(id)
		consumers, consumed, led := r.host.Consumers(id)
		if !exists || !led {
			w.inherited, w.unused = true, false
			continue
		}
		was := w.unused
		w.unused = consumers == 0 && (w.inherited || consumed) && !hasMembers(view, q)
		if was && w.unused && len(unused) < peer.CommandsPerProposal {
			unused = append(unused, id)
		}
	}
	r.host.DeleteIfUnused(view, unused)
}

// QueuesWithPrefix yields the queues of a virtual host whose names have the prefix.
func QueuesWithPrefix(view *meta.View, vhost, prefix string) iter.Seq[*meta.Queue] {
	return func(yield func(*meta.Queue) bool) {
		for q := range view.QueuesFrom(vhost, prefix) {
			if !strings.HasPrefix(q.Name, prefix) || !yield(q) {
				return
			}
		}
	}
}

// MembersOf yields the client IDs and bindings of a shared queue's persistent members.
func MembersOf(view *meta.View, q *meta.Queue) iter.Seq2[string, *meta.Binding] {
	return func(yield func(string, *meta.Binding) bool) {
		for b := range view.BindingsTo(q.Vhost, "queue", q.Name) {
			v, _ := b.Arguments.Get(protocol.MemberArgument)
			if client, is := v.Str(); is && !yield(client, b) {
				return
			}
		}
	}
}
