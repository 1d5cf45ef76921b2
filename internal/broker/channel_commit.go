package broker

import (
	"cmp"
	"log/slog"
	"slices"

	"amqpd/internal/broker/clients/confirm"
	"amqpd/internal/broker/clients/task"
	"amqpd/internal/protocol"
	"amqpd/internal/rabbitmq/generation"
	"amqpd/store"
)

// commit is the commit of a transaction, in any protocol. Its outputs are the messages that it publishes, and its inputs
// the deliveries that it settles. Each step begins only when the one before has succeeded:
//
//  1. The quota and the disk have room. Only this wait has no timeout; see conn_room.go.
//  2. The inputs are still the client's, no output has lost its queue, and the local queues would take their outputs.
//  3. Other nodes store their outputs.
//  4. This node stores its outputs, and so do their replicas.
//  5. The inputs are settled (channel_commit_settle.go).
//
// So no input is gone without its outputs. Without replicas, steps 4 and 5 are one atomic group for the local queues.
// Each method whose name begins with await lets the connection's other channels go on meanwhile.
type commit struct {
	c     *conn
	t     *batch
	parts []*transaction // one for each channel

	inputs []txGroup
	local  []txGroup // those of inputs that are from local queues
	lsn    store.LSN // the end of what it has written to this node's log
}

// commit commits parts, and returns when they are durable or after leaveReply. After any error but protocol.ErrInDoubt nothing has changed.
func (c *conn) commit(parts ...*transaction) error {
	x := commit{c: c, t: c.batch, parts: parts}
	err := x.run()
	if err != nil && !c.tasks.InTask() && !c.connected() { // the reader may have given up a wait for room
		c.dropPublish()
	}
	for _, tx := range parts {
		if err != nil && err != protocol.ErrInDoubt {
			clear(tx.ch.producers) // their next messages must not wait for these
		}
	}
	if err != nil && c.b.node.MayWarn(0, err.Error()) {
		c.Log().Warn("a commit has failed", slog.Any("error", err))
	}
	return err
}

func (x *commit) run() error {
	err := x.awaitRoom()
	if err != nil {
		return err
	}
	if !x.awaitLeaders() {
		return notCommitted("a delivery has gone back to its queue")
	}
	x.gather()
	settled, err := x.publish()
	x.reportOutputs(err == nil)
	if err != nil && !settled {
		return err
	}
	if !settled {
		x.lsn, _, _ = x.t.commit(x.local)
	}
	return cmp.Or(x.finishSettling(err == nil), err)
}

// awaitRoom waits for the quota, and while the disk is full. Storing the outputs would do the latter too, but by then the
// checks of step 2 would be old, and other nodes might have their part.
func (x *commit) awaitRoom() error {
	if x.c.b.store.Full() && slices.ContainsFunc(x.parts, (*transaction).publishesHere) {
		_, fits := x.t.claimRoom(store.Need{})
		if !fits || !x.c.connected() {
			return notCommitted("the disk is full")
		}
	}
	return x.awaitQuota()
}

// gather adds the outputs to the batch, and lists the inputs.
func (x *commit) gather() {
	for _, tx := range x.parts {
		tx.addMessages(x.t)
		x.inputs = tx.appendGroups(x.inputs)
	}
	for _, g := range x.inputs {
		if g.src.queue != nil {
			x.local = append(x.local, g)
		}
	}
}

// reportOutputs returns the unroutable outputs of a commit that has published, and empties the batch.
func (x *commit) reportOutputs(published bool) {
	t := x.t
	if !published {
		t.refuseAll()
	} else if t.feed.due {
		t.feedTaps()
	}
	t.reportOutcomes()
	t.reset()
}

// awaitLeaders waits until the inputs are claimed from their queues' current leaders. It returns false if one is lost. The
// commit must then not publish, because the message is delivered again.
func (x *commit) awaitLeaders() bool {
	c := x.c
	if c.origin.relayed || c.b.cluster == nil && !generation.TimeoutCancels.In(c.b.Generation()) {
		return true
	}
	sources := func(match func(*source) bool) (queues []*queueRef) {
		c.out.Mu.Lock()
		defer c.out.Mu.Unlock()
		for _, tx := range x.parts {
			for _, s := range tx.settled {
				if src := tx.delivery(s).src; match(src) {
					queues = append(queues, src.ref)
				}
			}
		}
		return queues
	}
	ready := func() bool {
		return sources(func(s *source) bool { return s.stranded != nil || s.claimable && s.stale() }) == nil
	}
	exists := func(q *queueRef) bool { return c.vhost.queue(q.name) == q }
	return (ready() || c.awaitReattached(ready)) && !slices.ContainsFunc(sources((*source).lost), exists)
}

// publish makes the outputs safe. If it has settled the local inputs with them, they may not be durable yet.
func (x *commit) publish() (settled bool, err error) {
	t := x.t
	if len(t.remote) > 0 {
		err = x.publishRemote()
		if err != nil {
			return false, err
		}
	}
	x.lsn, settled, err = t.commit(x.local)
	if err != nil && t.forwarded == 0 {
		return false, err
	}
	if err != nil { // other nodes have their part
		return false, protocol.ErrInDoubt
	}
	if !x.awaitAccepted() {
		return settled, protocol.ErrInDoubt
	}
	if !settled && !x.awaitDurable() {
		return false, protocol.ErrInDoubt
	}
	return settled, nil
}

// publishRemote has other nodes store their outputs, unless the local queues would refuse theirs.
func (x *commit) publishRemote() error {
	t, node := x.t, x.c.b.node
	queues := t.lockAll(nil)
	err := t.check(x.local)
	t.unlockAll(queues)
	if err != nil || len(t.remote) == 0 {
		return err
	}
	home := place{t.remote[0].home().node, true}
	process, moves := node.ProcessOf(home.node), t.b.peers.moves.Load()
	if x.awaitAccepted() {
		return nil
	}
	// A node refuses all or nothing. But another node, or an earlier process of that one, may have stored some.
	uncertain := func(l remoteLink) bool { return !t.msgs[l.msg].refused || t.msgs[l.msg].nodeDown || l.home() != home }
	if slices.ContainsFunc(t.remote, uncertain) || process != node.ProcessOf(home.node) || moves != t.b.peers.moves.Load() {
		return protocol.ErrInDoubt
	}
	return notCommitted("a queue on node '%s' is full, or refuses a message", node.NameOf(home.node))
}

// awaitAccepted forwards the outputs that are left, waits for other nodes and replicas, and reports whether none was nacked
// or has lost its queue.
func (x *commit) awaitAccepted() bool {
	t := x.t
	before := t.forwarded
	t.forward(true)
	first := t.pendingAcks()
	if first != nil { // most commits have no other destination, and so need no goroutine
		t.expect(&ackRequest{c: x.c, lsn: x.lsn, acks: first})
	}
	if t.pendingAcks() != nil {
		t.wait(func() { t.awaitPeers(true) })
	} else {
		t.awaitPeers(true)
	}
	if t.anyRefused() {
		return false
	}
	missed := func(l remoteLink) bool { return !l.isReply() && t.msgs[l.msg].remote.Missed(int(l.msg)) > 0 }
	if !slices.ContainsFunc(t.remote[before:], missed) {
		return true
	}
	err := x.c.catchUp() // this node may not know of the deletion yet
	return err == nil && t.checkRoutes() == nil
}

// awaitDurable waits for this node's disk. It returns false if the store has failed or stops.
func (x *commit) awaitDurable() bool {
	x.t.awaitDurable(max(x.lsn, x.c.b.definedAt()))
	return x.c.b.store.Durable() >= x.lsn
}

// ackRequest is a commit's wait for another node, or for the replicas of one queue. This node syncs meanwhile. It implements
// task.Request.
type ackRequest struct {
	c       *conn
	lsn     store.LSN
	acks    *confirm.Acks
	settles bool // the wait is for settlements, which are not sent by themselves
	safe    bool // the result
}

func (r *ackRequest) Send() *task.Signal {
	r.c.b.store.KickFor(r.lsn)
	if r.settles {
		r.c.b.mirrors.flush()
	}
	return &r.acks.Signal
}

func (r *ackRequest) Await() { r.safe = r.c.b.awaitAcks(r.acks, nil) }
