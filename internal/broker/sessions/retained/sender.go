package retained

import (
	"bufio"
	"context"
	"encoding/gob"
	"log/slog"
	"net"
	"time"

	"amqpd/internal/broker/sessions/lww"
	"amqpd/internal/cluster"
	"amqpd/store"
)

// serviceTable takes one node's lww.Requests.
const serviceTable = "table"

const (
	// maxLag is how long a commit waits for another node. A node that takes longer is not waited for
	// until it has caught up.
	maxLag = time.Second
	// catchUpTimeout is how long reads wait for the first round of another node while it sends
	// nothing, and maxCatchUp how long in all.
	catchUpTimeout = 5 * time.Second
	maxCatchUp     = 20 * time.Second
	// requestTimeout ends a connection whose request gets no reply.
	requestTimeout = time.Minute
	// redialPause is the pause between two attempts to connect.
	redialPause = 200 * time.Millisecond
	// smallRequest is the size in bytes up to which a request is stored even on a full disk, so that
	// consumers can still connect and drain their queues.
	smallRequest = 64 << 10
)

// sender sends this node's writes to one process of another node, over one connection after another.
type sender struct {
	node    string
	process uint64
	cancel  context.CancelFunc
	wake    chan struct{} // capacity 1

	acked   uint64 // guarded by Table.mu: the node has the writes up to this sequence number
	pulled  uint64 // guarded by Table.mu: the last ticket of lww.Table.Pull that it has answered
	lagging bool   // guarded by Table.mu: commits do not wait for the node
	covered bool   // guarded by Table.mu: a round has ended on the current connection
	told    bool   // guarded by Table.mu: the node has answered a request with lww.Request.Last
}

func (l *sender) signal() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// followMembers keeps a link to each live member that is no witness. REQUIRES mu.
func (x *Table) followMembers() {
	if x.node.Single() || x.stopped {
		return
	}
	var others []string
	live := map[string]uint64{}
	for n := range x.node.View().Nodes() {
		if n.ID != x.node.ID() && !n.Witness {
			others = append(others, n.ID)
			if n.Alive {
				live[n.ID] = n.Process
			}
		}
	}
	x.entries.SetMembers(x.node.ID(), others)
	for id, l := range x.links {
		if process, alive := live[id]; !alive || process != l.process {
			l.cancel()
			delete(x.links, id)
			x.catchUp.end(id)
			if !alive {
				x.work.Go(func() { x.recordSilence(id) })
			}
			x.announce()
		}
	}
	for id, process := range live {
		if x.links[id] == nil {
			ctx, cancel := context.WithCancel(x.node.Context())
			l := &sender{node: id, process: process, cancel: cancel, wake: make(chan struct{}, 1)}
			x.links[id] = l
			first := x.entries.Link(id, l.signal)
			x.work.Go(func() { x.keepLinked(ctx, l, first) })
		}
	}
}

// announce wakes the commits that wait for links. REQUIRES mu.
func (x *Table) announce() {
	if x.changed != nil {
		close(x.changed)
		x.changed = nil
	}
}

// keepLinked runs a link until ctx ends. out has collected the writes since the link was created.
func (x *Table) keepLinked(ctx context.Context, l *sender, out *lww.Link) {
	for {
		err := x.send(ctx, l, out)
		out.Close()
		if x.node.Context().Err() != nil {
			return // commits fail from now on, so the last record may still name the link's node
		}
		x.mu.Lock()
		if ctx.Err() == nil && !l.lagging {
			x.node.Log().Debug("cannot send retained messages and sessions to a node", slog.String("node", x.node.NameOf(l.node)), slog.Any("error", err))
		}
		l.lagging, l.covered = true, false
		x.announce()
		x.followMembers() // the node may be down
		x.mu.Unlock()
		select {
		case <-ctx.Done():
		case <-time.After(redialPause):
		}
		x.mu.Lock() // or this could replace the link to the node's next process
		if ctx.Err() != nil {
			x.mu.Unlock()
			return
		}
		out = x.entries.Link(l.node, l.signal)
		x.mu.Unlock()
	}
}

// send connects to the link's node and sends requests until one fails.
func (x *Table) send(ctx context.Context, l *sender, out *lww.Link) error {
	dialing, cancel := context.WithTimeout(ctx, catchUpTimeout)
	conn, err := x.node.Dial(dialing, l.node, serviceTable)
	cancel()
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	requests, replies := gob.NewEncoder(conn), gob.NewDecoder(conn)
	for {
		request, err := out.Next()
		if err != nil {
			return err
		}
		if request == nil {
			select {
			case <-l.wake:
				continue
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		began := time.Now()
		_ = conn.SetDeadline(began.Add(requestTimeout))
		var reply lww.Reply
		if err := requests.Encode(request); err != nil {
			return err
		}
		if err := replies.Decode(&reply); err != nil {
			return err
		}
		acked := out.Done(&reply)
		if request.Sums != nil && !x.entries.InDoubt() {
			x.catchUp.end(ownDoubt)
		}
		x.mu.Lock()
		l.covered = l.covered || request.Covered != (lww.Mark{})
		l.acked = max(l.acked, acked)
		l.told = l.told || request.Last
		// A commit may have to wait for two requests.
		l.lagging = l.lagging && (out.Behind() || time.Since(began) > maxLag/4)
		x.noteShared()
		x.announce()
		x.mu.Unlock()
	}
}

// pull waits for the writes that other nodes have made and are still sending.
func (x *Table) pull() (ticket uint64) {
	ticket = x.entries.Pull()
	_ = x.awaitLinks(func(l *sender) bool { return l.pulled >= ticket || !x.served[l.node] }) // it fails only if the node stops
	return ticket
}

// pullAll is pull, and reports whether this node has the writes of all members now. One that counts as down may still serve
// clients, unless it has departed.
func (x *Table) pullAll() bool {
	ticket, inDoubt := x.pull(), x.entries.InDoubt()
	x.mu.Lock()
	defer x.mu.Unlock()
	for n := range x.node.View().Nodes() {
		l := x.links[n.ID]
		answered := l != nil && l.pulled >= ticket && x.compared[n.ID]
		process, departed := x.departed[n.ID]
		settled := answered || (departed && process == n.Process)
		if !settled && n.ID != x.node.ID() && !n.Witness {
			return false
		}
	}
	return !inDoubt
}

// Depart tells the other nodes that they have all writes of this one, so that they trust their session states while it is
// down. The node stops, and its connections have ended.
func (x *Table) Depart() {
	x.entries.Depart()
	_ = x.awaitLinks(func(l *sender) bool { return l.told }) // a node that is not told stays in doubt
}

// awaitLinks waits until each link is done or lagging. done is called with mu held.
func (x *Table) awaitLinks(done func(*sender) bool) error {
	var timeout <-chan time.Time
	for late := false; ; {
		changed := x.awaited(done, late)
		if changed == nil {
			return nil
		}
		if timeout == nil {
			timeout = time.After(maxLag)
		}
		select {
		case <-changed:
		case <-timeout:
			late = true
		case <-x.node.Context().Done():
			return errNotDurable
		}
	}
}

// awaited returns a channel to wait for if a link is not done, and otherwise nil. With late it gives up
// on such links.
func (x *Table) awaited(done func(*sender) bool, late bool) <-chan struct{} {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, l := range x.links {
		switch {
		case l.lagging || done(l):
		case late:
			delete(x.shared, l.node)
			l.lagging = true
			x.announce()
			if x.node.MayWarn(tableQueue, l.node) {
				x.node.Log().Warn("a node is slow to store retained messages and sessions: clients do not wait for it until it has caught up",
					slog.String("node", x.node.NameOf(l.node)))
			}
		default:
			if x.changed == nil {
				x.changed = make(chan struct{})
			}
			return x.changed
		}
	}
	return nil
}

// serveLink handles the requests of another node's link.
func (x *Table) serveLink(from cluster.Peer, conn net.Conn) {
	if x.node.Witness() {
		return
	}
	defer x.node.Replace(serviceTable, from, conn)()
	x.activate()
	x.noteServed(from.ID, true)
	defer x.noteServed(from.ID, false)
	defer x.entries.Repair()
	requests, replies := gob.NewDecoder(bufio.NewReader(conn)), gob.NewEncoder(conn)
	for {
		var request lww.Request
		if requests.Decode(&request) != nil {
			return
		}
		size := 0
		for _, record := range request.Records {
			size += len(record)
		}
		room, fits := store.Claim{}, true
		if size > smallRequest {
			room, fits = x.store.AwaitRoom(store.Need{Bytes: size, Largest: size}, store.Briefly)
		}
		if !fits {
			return // the sender connects again
		}
		reply, err := x.entries.Handle(from.ID, &request, tableReceiver{x})
		room.Release()
		if err != nil {
			x.node.Log().Debug("cannot store the retained messages and sessions of a node", slog.String("node", x.node.NameOf(from.ID)), slog.Any("error", err))
			return
		}
		if request.Covered != (lww.Mark{}) {
			x.noteCompared(from.ID)
		} else if size > 0 {
			x.catchUp.progress(from.ID)
		}
		if request.Last {
			x.noteDeparted(from)
		}
		x.noteHandled(from.ID, x.entries.Pulled(&request))
		if replies.Encode(reply) != nil {
			return
		}
	}
}

// noteServed records that another node's connection has begun or ended.
func (x *Table) noteServed(node string, served bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.followMembers()
	if served {
		x.served[node] = true
		x.catchUp.begin(node)
		return
	}
	delete(x.served, node)
	delete(x.compared, node)
	x.catchUp.end(node)
	x.announce()
}

// noteCompared records that a node has completed a round.
func (x *Table) noteCompared(node string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.compared[node] = true
	x.catchUp.end(node)
}

// noteDeparted records that a process has called Depart.
func (x *Table) noteDeparted(from cluster.Peer) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.departed[from.ID] = from.Process
}

// noteHandled records that a node's request is stored, and its answer to pull.
func (x *Table) noteHandled(node string, ticket uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.noteShared()
	if l := x.links[node]; l != nil && ticket > l.pulled {
		l.pulled = ticket
		x.announce()
	}
}

// tableReceiver implements lww.Receiver.
type tableReceiver struct{ x *Table }

func (r tableReceiver) Sync() error { return r.x.sync() }

// Wants refuses the entries of a deleted virtual host. An unknown one may also be new.
func (r tableReceiver) Wants(scope string) (bool, error) {
	x, s := r.x, decodeScope(scope)
	if s.exists(x.node.View()) {
		return true, nil
	}
	err := x.node.CatchUp()
	return s.exists(x.node.View()), err
}
