package cluster

import (
	"bufio"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// fsm is the state machine that follows from Raft's log, the same on every member: the caller's
// machine, and beside it who is a member, which process of it counts, and which of its
// proposals were applied. It implements raft.FSM and raft.ConfigurationStore.
type fsm struct {
	machine Machine
	self    string
	process uint64
	log     *slog.Logger
	// outcome is told what became of an item that this process proposed.
	outcome func(serial uint64, o outcome)
	// restored is called when the machine's state was replaced.
	restored func()
	// committed is told of each entry that was applied.
	committed func(index, term uint64)
	changed   func()
	fatal     func(error)

	stopped bool // an entry was not understood; guarded by Raft calling one method at a time

	mu      sync.RWMutex
	members map[string]*memberState
	applied uint64
	changes uint64 // the last entry that may have changed the machine

	moved bell // applied rose
}

// registration is what a process says of its node.
type registration struct {
	Name    string
	Version string
	Address string // of its gossip port
	Witness bool   `json:",omitempty"`
}

// memberState is what all agree on about a member. Others than Raft's goroutine get copies.
type memberState struct {
	About   registration // of the process that registered last
	Process uint64       // its number; 0: none has registered
	Present bool         // and it was not fenced
	Since   time.Time
	Mark    uint64 `json:",omitempty"` // how far its disk has got, see restored.go
	Done    serials
}

// copy is the state without its serials.
func (s *memberState) copy() memberState {
	return memberState{About: s.About, Process: s.Process, Present: s.Present, Since: s.Since, Mark: s.Mark}
}

// errNotRegistered is what becomes of an item whose process is not registered, or not any more.
// It was not applied and may be sent again.
var errNotRegistered = errors.New("this process is not registered")

// errTwice is what becomes of an item that was applied before, or has nothing to do.
var errTwice = errors.New("applied before")

func newFSM(machine Machine, self string, process uint64, log *slog.Logger) *fsm {
	return &fsm{machine: machine, self: self, process: process, log: log, members: map[string]*memberState{}}
}

// Apply is raft.FSM.Apply.
func (f *fsm) Apply(log *raft.Log) any {
	if f.stopped {
		return nil
	}
	b, err := readBundle(log.Data)
	if err != nil {
		f.stopped = true // what follows may rest on it
		f.fatal(err)
		return nil
	}
	for i := range b.items {
		item := &b.items[i]
		err := f.admit(b, item, log.Index, log.AppendedAt)
		var result any
		if err == nil {
			result = f.machine.Apply(log.Index, item.payload)
		}
		if b.node == f.self && b.process == f.process && item.serial > 0 {
			f.outcome(item.serial, outcome{result, log.Index, err})
		}
	}
	f.advance(log.Index)
	f.committed(log.Index, log.Term)
	return nil
}

// admit tells why an item must not be applied. If it may, it counts from now on.
func (f *fsm) admit(b *bundle, i *item, index uint64, at time.Time) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	from := f.members[b.node]
	if from == nil || b.process < from.Process {
		return errNotRegistered
	}
	if i.kind == itemRegister && b.process > from.Process {
		*from = memberState{Process: b.process, Mark: from.Mark}
	}
	if b.process != from.Process || i.kind != itemRegister && !from.Present {
		return errNotRegistered
	}
	from.Done.forget(b.floor)
	if i.serial > 0 && !from.Done.add(i.serial) {
		return errTwice
	}
	if mark, is := i.mark(); is {
		from.Mark = mark
		return errTwice // the machine has nothing to do
	}
	switch i.kind {
	case itemRegister:
		if err := json.Unmarshal(i.about, &from.About); err != nil {
			return err
		}
		from.Present, from.Since = true, at
		f.changed()
	case itemFence:
		target := f.members[i.target]
		if target == nil || !target.Present || target.Process != i.targetProcess {
			return errTwice
		}
		target.Present, target.Since = false, at
		f.changed()
	case itemEntry:
	}
	f.changes = index
	return nil
}

// StoreConfiguration is raft.ConfigurationStore.StoreConfiguration: who is a member.
func (f *fsm) StoreConfiguration(index uint64, configuration raft.Configuration) {
	f.mu.Lock()
	var is []string
	for _, server := range configuration.Servers {
		is = append(is, string(server.ID))
		if f.members[string(server.ID)] == nil {
			f.members[string(server.ID)] = &memberState{}
		}
	}
	maps.DeleteFunc(f.members, func(id string, _ *memberState) bool { return !slices.Contains(is, id) })
	f.mu.Unlock()
	f.changed()
	f.advance(index)
}

// advance notes that everything up to index is applied.
func (f *fsm) advance(index uint64) {
	f.mu.Lock()
	f.applied = index
	f.mu.Unlock()
	f.moved.ring()
}

// index returns up to where everything is applied.
func (f *fsm) index() uint64 {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.applied
}

// lastChange returns the last entry that the machine was given.
func (f *fsm) lastChange() uint64 {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.changes
}

// counts returns up to where everything is applied, and whether this process is registered then.
func (f *fsm) counts() (applied uint64, registered bool) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	self := f.members[f.self]
	return f.applied, self != nil && self.Present && self.Process == f.process
}

// wait returns when everything up to index is applied.
func (f *fsm) wait(ctx context.Context, index uint64) error {
	for {
		moved := f.moved.next()
		if f.index() >= index {
			return nil
		}
		select {
		case <-moved:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// memberStates returns the members by their IDs.
func (f *fsm) memberStates() map[string]memberState {
	f.mu.RLock()
	defer f.mu.RUnlock()
	all := make(map[string]memberState, len(f.members))
	for id, s := range f.members {
		all[id] = s.copy()
	}
	return all
}

// memberState returns a member, and whether it is one.
func (f *fsm) memberState(id string) (memberState, bool) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	if s := f.members[id]; s != nil {
		return s.copy(), true
	}
	return memberState{}, false
}

// name returns what people call a member.
func (f *fsm) name(id string) string {
	if s, _ := f.memberState(id); s.About.Name != "" {
		return s.About.Name
	}
	return id
}

// done reports whether a serial of this process was applied.
func (f *fsm) done(serial uint64) bool {
	f.mu.RLock()
	defer f.mu.RUnlock()
	self := f.members[f.self]
	return self != nil && self.Process == f.process && self.Done.has(serial)
}

// A snapshot is a version byte, the length of picture's JSON as uint32, the JSON, and what the
// machine writes.
const snapshotVersion = 1

// picture is fsm's own part of a snapshot.
type picture struct {
	Applied uint64
	Members map[string]*memberState
}

func (p *picture) write(w io.Writer, machine func(io.Writer) error) error {
	text, err := json.Marshal(p)
	if err != nil {
		return err
	}
	head := binary.LittleEndian.AppendUint32([]byte{snapshotVersion}, uint32(len(text)))
	if _, err := w.Write(append(head, text...)); err != nil {
		return err
	}
	return machine(w)
}

// Snapshot is raft.FSM.Snapshot.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	if f.stopped {
		return nil, errBundle
	}
	f.mu.RLock()
	defer f.mu.RUnlock()
	p := &picture{Applied: f.applied, Members: map[string]*memberState{}}
	for id, s := range f.members {
		s := *s
		s.Done.Beyond = slices.Clone(s.Done.Beyond)
		p.Members[id] = &s
	}
	return &fsmSnapshot{p, f.machine.Snapshot()}, nil
}

// fsmSnapshot implements raft.FSMSnapshot.
type fsmSnapshot struct {
	picture *picture
	machine func(io.Writer) error
}

// Persist is raft.FSMSnapshot.Persist.
func (s *fsmSnapshot) Persist(sink raft.SnapshotSink) error {
	return s.picture.write(sink, s.machine)
}

// Release is raft.FSMSnapshot.Release.
func (s *fsmSnapshot) Release() {}

// Restore is raft.FSM.Restore. Raft goes on trying and says nothing to operators.
func (f *fsm) Restore(snapshot io.ReadCloser) error {
	err := f.restore(snapshot)
	if err != nil {
		f.log.Error("a snapshot of what was agreed cannot be taken over", "err", err)
	}
	return err
}

func (f *fsm) restore(snapshot io.Reader) error {
	r := bufio.NewReader(snapshot)
	var head [5]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return err
	}
	if head[0] != snapshotVersion {
		return errBundle
	}
	text := make([]byte, binary.LittleEndian.Uint32(head[1:]))
	if _, err := io.ReadFull(r, text); err != nil {
		return err
	}
	p := &picture{}
	if err := json.Unmarshal(text, p); err != nil {
		return err
	}
	if err := f.machine.Restore(r); err != nil {
		return err
	}
	f.mu.Lock()
	f.members, f.changes = p.Members, p.Applied
	f.mu.Unlock()
	f.advance(p.Applied)
	f.restored()
	f.changed()
	return nil
}

// serials is a set of serials that were applied. They come almost in order.
type serials struct {
	UpTo   uint64   // all up to here were, or never will be
	Beyond []uint64 `json:",omitempty"` // ascending
}

func (s *serials) has(serial uint64) bool {
	_, found := slices.BinarySearch(s.Beyond, serial)
	return found || serial <= s.UpTo
}

// add adds a serial and reports whether it was new.
func (s *serials) add(serial uint64) bool {
	if s.has(serial) {
		return false
	}
	i, _ := slices.BinarySearch(s.Beyond, serial)
	s.Beyond = slices.Insert(s.Beyond, i, serial)
	s.forget(s.UpTo + 1)
	return true
}

// forget says that no serial below floor will come, and joins what is without gaps.
func (s *serials) forget(floor uint64) {
	if floor > s.UpTo+1 {
		s.UpTo = floor - 1
	}
	n := 0
	for n < len(s.Beyond) && s.Beyond[n] <= s.UpTo+1 {
		s.UpTo = max(s.UpTo, s.Beyond[n])
		n++
	}
	s.Beyond = slices.Delete(s.Beyond, 0, n)
}
