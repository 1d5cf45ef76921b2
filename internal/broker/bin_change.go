package broker

import (
	"cmp"
	"slices"
	"time"

	"amqpd/internal/api"
	"amqpd/internal/broker/bin"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster/meta"
	"amqpd/store"
)

// Every change of the definitions passes Broker.follow. There the node that has proposed the change puts each durable definition
// into its bin that the change has deleted or overwritten.

// isByHand reports whether a person or a script acts, as opposed to an application or the node.
func (a Actor) isByHand() bool { return a.Via == "http" || a.Via == "socket" }

// RemovalID returns the ID under which the bin keeps the changes of the actor's operation or request, or "" if it has neither.
func (a Actor) RemovalID() string {
	if run := cmp.Or(a.Operation.ID, a.Request); run != "" {
		return bin.IDOf(api.Changed, a.User, run)
	}
	return ""
}

// changeRecord describes the removal for the change of an actor. It returns false if the bin keeps none: on the nodes
// that have not proposed the change, and for what the node does by itself, such as ending a shovel that has done its work.
func (b *Broker) changeRecord(who Actor) (r bin.Record, isKept bool) {
	r = bin.Record{ID: who.RemovalID(), Reason: api.Changed, At: b.clock(), User: who.User, Cluster: b.ClusterID(), Operation: who.Operation.Kind}
	r.IsSpread = who.Operation.ID != ""
	switch {
	case r.ID != "":
	case who.isByHand():
		r.ID = bin.NewID()
	case who.Via == "" || who.Via == nodeActor.Via:
		return r, false
	default:
		r.ByClient, r.IsSpread = true, true
	}
	return r, true
}

// keepChange puts the edits of a change into the bin. REQUIRES definitions.
func (b *Broker) keepChange(t *batch, c *applied, result *meta.Result, todo *followUp) {
	if b.BinTime() == 0 {
		return
	}
	for _, binding := range result.Added.Bindings {
		b.bin.Rebound(binding)
	}
	if !result.MayLose() && (c.who.Operation.Kind == "" || len(result.Changes) == 0) {
		return
	}
	r, isKept := b.changeRecord(c.who)
	if !isKept {
		return
	}
	edits, vhost := b.editsToKeep(c, result)
	if len(edits) == 0 {
		return
	}
	if r.ByClient { // a connection has one virtual host
		r.Vhost, r.ID = vhost, bin.IDOf(api.Changed, r.Cluster, vhost, r.User, r.At/time.Minute.Milliseconds())
	}
	t.inGroup(func(g *store.Group) { isKept = b.bin.KeepEdits(g, r, edits) })
	if isKept && result.MayLose() {
		todo.change = r.ID
	}
	if todo.change != "" && !r.ByClient { // a client's unbind takes no longer than without the bin
		todo.lsn = b.store.End()
	}
}

// editsToKeep returns the edits of a change that the bin keeps, and the virtual host of the last one.
//
// A deleted queue or virtual host has a removal of its own, which has the queue's bindings too. An operation keeps those
// definitions as well, so that it can be undone as a whole. So does a deletion whose queue has no leader to keep it.
func (b *Broker) editsToKeep(c *applied, result *meta.Result) (edits []bin.Edit, vhost string) {
	isOperation := c.who.Operation.Kind != ""
	if !isOperation && b.hasOwnRemoval(&result.Removed, c.before) {
		return nil, ""
	}
	for _, e := range result.Edits(c.before, b.state.View()) {
		if (e.Was.Put == nil && !isOperation) || isOfOneClient(e.Was) {
			continue
		}
		edit := bin.NewEdit(e, c.before)
		if e.Is.Put == nil {
			edit.Deletion = b.deletionOf(e.Was)
		}
		edits, vhost = append(edits, edit), e.Was.Vhost
	}
	return edits, vhost
}

// hasOwnRemoval reports whether beginDeletions keeps what a change has removed, on this node or on another.
func (b *Broker) hasOwnRemoval(removed *meta.Objects, before *meta.View) bool {
	hasLeader := func(q *meta.Queue) bool {
		at, isPlaced := before.Placement(q.ID)
		if !isPlaced {
			return true
		}
		leader, exists := before.NodeNumbered(at.Leader)
		return exists && peer.IsUp(before, leader.ID)
	}
	isDelayed := func(x *meta.Exchange) bool { return x.ID != 0 }
	return len(removed.Vhosts) > 0 || slices.ContainsFunc(removed.Queues, hasLeader) || slices.ContainsFunc(removed.Exchanges, isDelayed)
}

// isOfOneClient reports whether a definition is a queue that is meant to end with one client or its session, or a binding to such a queue.
func isOfOneClient(d meta.Definition) bool {
	if b, isBinding := meta.BindingOf(d.Put); d.Kind != "queue" && (!isBinding || b.DestinationType != "queue") {
		return false
	}
	return isPrivateName(d.Name)
}

// deletionOf returns the ID of the removal that may have the messages of a deleted object, or "".
func (b *Broker) deletionOf(d meta.Definition) string {
	switch c := d.Put.(type) {
	case meta.PutVhost:
		return b.vhostDeletionID(&c.Vhost)
	case meta.PutQueue:
		return b.deletionID(d.Vhost, d.Name, c.Queue.ID)
	case meta.PutExchange:
		if c.Exchange.ID != 0 {
			return b.deletionID(d.Vhost, d.Name, c.Exchange.ID)
		}
	}
	return ""
}

// noteUsers tells the bin of new users, so that no undo gives them the rights of an earlier user with their name. A user who
// returns with the password hash that it had at its deletion is not new. Every running node notes that. REQUIRES definitions.
func (b *Broker) noteUsers(t *batch, before *meta.View, result *meta.Result) {
	if b.BinTime() == 0 {
		return
	}
	for _, name := range result.Removed.Users {
		if u, existed := before.User(name); existed {
			t.inGroup(func(g *store.Group) { b.bin.Note(g, bin.UserDeleted, bin.Login(name, u.PasswordHash)) })
		}
	}
	for _, name := range result.Added.Users {
		if u, exists := b.state.View().User(name); exists && !b.bin.Knows(bin.UserDeleted, bin.Login(name, u.PasswordHash)) {
			t.inGroup(func(g *store.Group) { b.bin.Note(g, bin.UserCreated, bin.UserName(name)) })
		}
	}
}
