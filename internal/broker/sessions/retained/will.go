package retained

import (
	"crypto/rand"
	"encoding/binary"
	"slices"
	"strings"
	"sync"

	"amqpd/internal/broker/sessions/lww"
	"amqpd/internal/broker/timer"
	"amqpd/internal/plumbing/steady"
	"amqpd/internal/plumbing/varint"
	"amqpd/internal/protocol"
)

// Every node has a timer for every delayed will. The node that stored a will publishes it. If that node is
// down or does not answer, the first of the remaining ones by ID does. The will is deleted only when its
// queues have stored it, so a crash or a partition can duplicate it but not lose it.

// willRetry is the pause, in milliseconds, before a will that is due but still there is looked at again.
const willRetry = 1000

// willsPerBatch limits the wills that are published together.
const willsPerBatch = 512

// detachedPrefix begins the name of a will that no longer belongs to its client. No client ID contains it.
const detachedPrefix = "\x00"

// delayedWill is the value of an entry of KindWill.
type delayedWill struct {
	protocol.Retained
	due  int64  // Unix milliseconds
	node string // ID of the node that stored it
}

// appendHead appends the value without the body.
func (d *delayedWill) appendHead(b []byte) []byte {
	b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(d.due)), uint64(nanoseconds(d.Expires)))
	return appendMessageHead(appendTableField(appendTableField(b, d.node), d.Topic), &d.Retained)
}

func decodeWill(value []byte) (d delayedWill, ok bool) {
	f := varint.NewReader(value)
	due, expires, node, topic := f.Uvarint(), f.Uvarint(), f.Prefixed(), f.Prefixed()
	d = delayedWill{Retained: readMessage(&f), due: int64(due), node: string(node)}
	d.Topic, d.Expires = string(topic), timeOf(int64(expires))
	return d, !f.Failed()
}

// wills publishes the table's delayed wills.
type wills struct {
	x      *Table
	timers timer.Set[timer.NoBatch]
	worker timer.Worker[timer.NoBatch]

	mu      sync.Mutex
	watches map[lww.Key]*willWatch // guarded by mu
	ready   []*willWatch           // guarded by mu: for the worker to look at

	kept      []*Will // guarded by mu: see KeepWill; oldest first
	keptBytes int     // guarded by mu
}

// willWatch is this node's state of one client ID's will.
type willWatch struct {
	key   lww.Key
	timer timer.Timer[timer.NoBatch]

	// Guarded by wills.mu.
	begun   lww.Version // of the will that this node has begun to publish
	changes int         // number of the key's versions, to notice one that arrives during a look
	missed  []uint64    // if this node has detached the will, the IDs of the queues that lacked it then

	owed []uint64 // IDs of the queues that did not get begun; only the worker uses it
}

// Will is a delayed will for the host to publish.
type Will struct {
	*protocol.Retained
	Vhost Vhost
	// Owed has the IDs of the queues whose nodes were down at the last attempt. Unless it is nil, the will goes only to those.
	Owed []uint64
}

// willTurn is a will that is being published.
type willTurn struct {
	delayedWill
	key     lww.Key
	version lww.Version
	watch   *willWatch // nil if its client has ended it early
	owed    []uint64   // see Will.Owed
}

func (s *wills) init(x *Table) {
	s.x = x
	s.timers.Init(timer.Unbatched)
	s.worker.Init(timer.Unbatched)
}

// changed implements lww.Options.Changed.
func (s *wills) changed(key lww.Key) {
	if key.Scope == "" || Kind(key.Scope[0]) != KindWill {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	w := s.watch(key)
	w.changes++
	s.timers.Set(&w.timer, 1)
}

// watch returns the watch of a key, which it adds if necessary. REQUIRES mu.
func (s *wills) watch(key lww.Key) *willWatch {
	w := s.watches[key]
	if w == nil {
		w = &willWatch{key: key}
		w.timer = timer.New(func(timer.NoBatch) { s.wake(w) })
		if s.watches == nil {
			s.watches = map[lww.Key]*willWatch{}
		}
		s.watches[key] = w
	}
	return w
}

// wake hands a watch to the worker, because publishing may wait for the disk and for other nodes.
func (s *wills) wake(w *willWatch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ready = append(s.ready, w); len(s.ready) == 1 {
		s.worker.Add(s.run)
	}
}

// run looks at the ready watches, and publishes the wills that are due.
func (s *wills) run(timer.NoBatch) {
	s.x.awaitCurrent() // another node may have ended them
	s.mu.Lock()
	ready := s.ready
	s.ready = nil
	s.mu.Unlock()
	for some := range slices.Chunk(ready, willsPerBatch) {
		s.x.store.Throttle()
		stale := s.x.node.MustCatchUp() || s.x.entries.InDoubt()
		stale = stale || s.x.node.View().Closed() // the client cannot return to cancel its will
		now := steady.Now().UnixMilli()
		var turns []willTurn
		for _, w := range some {
			if turn, due := s.look(w, now, stale); due {
				turns = append(turns, turn)
			}
		}
		s.publish(turns)
		for i := range turns {
			turns[i].watch.owed = turns[i].owed
		}
	}
}

// look reports whether this node is to publish a will now. It sets the watch's timer, or ends a watch
// whose will is gone. stale says that the node's bindings or wills may be out of date.
func (s *wills) look(w *willWatch, now int64, stale bool) (turn willTurn, due bool) {
	s.mu.Lock()
	changes := w.changes
	s.mu.Unlock()
	turn, found, err := s.read(w.key)
	due = found && turn.due <= now && !stale && s.x.answersFor(turn.node)
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case w.changes != changes || s.watches[w.key] != w:
		return turn, false
	case !found && err == nil:
		s.timers.Cancel(&w.timer)
		delete(s.watches, w.key)
		return turn, false
	case turn.due > now:
		s.timers.Set(&w.timer, turn.due)
		return turn, false
	}
	s.timers.Set(&w.timer, now+willRetry)
	turn.watch = w
	if w.begun == turn.version {
		turn.owed, w.owed = w.owed, nil
		return turn, turn.owed != nil
	}
	if due {
		w.begun, w.owed = turn.version, nil
		turn.owed = w.missed
	}
	return turn, due
}

// read returns the will of a key.
func (s *wills) read(key lww.Key) (turn willTurn, found bool, err error) {
	it, found, err := s.x.entries.Get(key, steady.Now().UnixNano())
	if found {
		turn.key, turn.version = key, it.Version
		turn.delayedWill, found = decodeWill(it.Value)
	}
	return turn, found, err
}

// answersFor reports whether this node publishes the wills that a node has stored.
func (x *Table) answersFor(node string) bool {
	if node == x.node.ID() {
		return true
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	for id, l := range x.links {
		if !l.lagging && (id == node || id < x.node.ID()) {
			return false
		}
	}
	return true
}

// publishNow publishes a key's will before it is due, unless that has begun. seq is for Table.commit.
func (s *wills) publishNow(key lww.Key) (seq uint64, err error) {
	turn, found, err := s.read(key)
	s.mu.Lock()
	w := s.watches[key]
	if found = found && w != nil && w.begun != turn.version; found {
		w.begun = turn.version
	}
	s.mu.Unlock()
	if !found {
		return 0, err
	}
	return s.publish([]willTurn{turn}), nil
}

// publish publishes wills, and deletes those that all their queues have stored.
func (s *wills) publish(turns []willTurn) (seq uint64) {
	if len(turns) == 0 {
		return 0
	}
	list := make([]*Will, len(turns))
	for i := range turns {
		turn, scope := &turns[i], decodeScope(turns[i].key.Scope)
		list[i] = &Will{&turn.Retained, Vhost{scope.vhost, scope.birth}, turn.owed}
		if turn.owed == nil && turn.Topic != "" && scope.exists(s.x.node.View()) {
			seq = max(seq, s.retain(list[i]))
		}
	}
	s.x.host.Publish(list)
	for i := range turns {
		turns[i].owed = list[i].Owed
	}
	if s.x.sync() != nil { // other nodes may get the deletion before this node's disk has the message
		return seq
	}
	for i := range turns {
		turn := &turns[i]
		if turn.owed != nil && !strings.HasPrefix(turn.key.Name, detachedPrefix) {
			seq = max(seq, s.detach(turn))
		}
		if turn.owed == nil {
			seq = max(seq, s.x.entries.Retire(turn.key, turn.version))
		}
	}
	return seq
}

// detach hands what a turn still owes to a copy of its will under a name of its own, which the client's return cannot
// delete or replace. Without room on the disk it does so only for a will that is about to be deleted.
func (s *wills) detach(turn *willTurn) (seq uint64) {
	now, d := steady.Now(), turn.delayedWill
	d.due, d.node = now.UnixMilli()+willRetry, s.x.node.ID()
	d.Topic = "" // it has been retained
	w := lww.Write{Key: lww.Key{Scope: turn.key.Scope, Name: detachedPrefix + rand.Text()}, Value: d.appendHead(nil), Rest: d.Body}
	room, fits := s.x.store.Claim(len(w.Value) + len(w.Rest))
	defer room.Release()
	if !fits && turn.watch != nil {
		return 0
	}
	s.mu.Lock()
	s.watch(w.Key).missed, turn.owed = turn.owed, nil
	s.mu.Unlock()
	seq, _ = s.x.entries.Put(&w, now.UnixNano()) // only a limit makes it fail
	return seq
}

// retain retains a will. A refusal is counted and logged.
func (s *wills) retain(w *Will) (seq uint64) {
	if scope := w.Vhost.scope(KindMessage); s.x.admitTopic(scope, w.Retained, s.x.host) == nil {
		seq, _ = s.x.retain(scope, w.Retained)
	}
	return seq
}
