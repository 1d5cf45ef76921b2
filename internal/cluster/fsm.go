package cluster

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// fsm is the state machine that Raft drives, identical on every member. It wraps the caller's machine
// and also tracks the members, each member's current process, and which of that process's proposals
// have been applied. Inside a storeFSM, it implements raft.FSM and raft.ConfigurationStore.
type fsm struct {
	machine Machine
	self    string
	process uint64
	log     *slog.Logger
	// outcome is called with the result of each item that this process proposed.
	outcome func(serial uint64, o outcome)
	// checkSnapshot, unless nil, may refuse a snapshot before it replaces anything.
	checkSnapshot func(*snapshotHeader) error
	// restored is called after a snapshot has replaced the machine's state.
	restored func()
	// committed is called after each entry is applied.
	committed func(index, term uint64)
	// configured is called instead after an entry that changes the members or voters.
	configured func(index uint64)
	changed    func()
	fatal      func(error)

	// These need no lock, as Raft serializes calls.
	stopped     bool  // no further entry is applied
	undecodable error // the reason, if it is an entry or snapshot that cannot be decoded

	mu      sync.RWMutex
	members map[string]*memberState
	eraEnds []eraEnd   // one for each force boot
	terms   []termSpan // the latest, none left out
	applied uint64
	changes uint64 // index of the last entry that may have changed the machine

	moved notifier // notified when applied advances
}

// registration is the information that a process publishes about its node.
type registration struct {
	Name    string
	Version string // includes the features; see release
	Address string // address of the gossip port
	Witness bool   `json:",omitempty"`
}

// memberState is the replicated state of a member. Goroutines other than Raft's receive copies.
type memberState struct {
	About   registration // from the latest registered process
	Process uint64       // that process's number; 0 if none has registered
	Present bool         // that process has not been fenced
	Since   time.Time
	Mark    uint64 `json:",omitempty"` // the node's durable position; see restored.go
	Marked  uint64 `json:",omitempty"` // index of the entry that has set Mark
	Done    serials

	// fenced is when this node learned that another had fenced the process. It is not replicated.
	fenced time.Time
	// noticed is when this process learned of the change at Since. It is not replicated.
	noticed time.Time
}

// copy returns a copy of the state without Done.
func (s *memberState) copy() memberState {
	state := *s
	state.Done = serials{}
	return state
}

// errNotRegistered is the outcome of an item from a process that is not currently registered. The item
// was not applied and may be resent.
var errNotRegistered = errors.New("this process is not registered")

// errTwice is the outcome of an item that is a duplicate or has no effect.
var errTwice = errors.New("applied before")

func newFSM(machine Machine, self string, process uint64, log *slog.Logger) *fsm {
	return &fsm{machine: machine, self: self, process: process, log: log, members: map[string]*memberState{}}
}

// Apply implements raft.FSM.
func (f *fsm) Apply(log *raft.Log) any {
	if f.stopped {
		return nil
	}
	b, err := readBundle(log.Data)
	if err != nil {
		f.stop(fmt.Errorf("entry %d of the Raft log: %w", log.Index, err))
		return nil
	}
	for i := range b.items {
		item := &b.items[i]
		err := f.admit(b, item, log.Index, log.AppendedAt)
		var result any
		if err == nil {
			result = f.machine.Apply(log.Index, item.payload)
		}
		if refusal, _ := result.(error); errors.Is(refusal, ErrLaterRelease) {
			f.stop(fmt.Errorf("entry %d of the Raft log: %w", log.Index, refusal))
			return nil
		}
		if b.node == f.self && b.process == f.process && item.serial > 0 {
			f.outcome(item.serial, outcome{result, log.Index, err})
		}
	}
	f.noteTerm(log)
	f.advance(log.Index)
	f.committed(log.Index, log.Term)
	return nil
}

// stop ends the node at something that it cannot decode. Skipping that would make its state differ from the others'.
func (f *fsm) stop(err error) {
	f.stopped = true
	f.undecodable = err
	f.fatal(err)
}

// admit returns an error if an item must not be applied. Otherwise it records the item's effect on the
// members.
func (f *fsm) admit(b *bundle, i *item, index uint64, at time.Time) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	from := f.members[b.node]
	if from == nil || b.process < from.Process {
		return errNotRegistered
	}
	if i.kind == itemRegister && b.process > from.Process {
		*from = memberState{Process: b.process, Mark: from.Mark, Marked: from.Marked}
	}
	if b.process != from.Process || i.kind != itemRegister && !from.Present {
		return errNotRegistered
	}
	from.Done.forget(b.floor)
	if i.serial > 0 && !from.Done.add(i.serial) {
		return errTwice
	}
	if mark, is := i.mark(); is {
		from.Mark, from.Marked = mark, index
		return errTwice // marks are not passed to the machine
	}
	switch i.kind {
	case itemRegister:
		if err := json.Unmarshal(i.about, &from.About); err != nil {
			return err
		}
		from.Present, from.Since, from.noticed = true, at, time.Now()
		f.changed()
	case itemFence:
		target := f.members[i.target]
		if target == nil || !target.Present || target.Process != i.targetProcess {
			return errTwice
		}
		target.Present, target.Since, target.fenced = false, at, time.Now()
		target.noticed = target.fenced
		if target == from { // it has stopped serving clients, so its lease does not matter
			target.fenced = time.Time{}
		}
		f.changed()
	case itemEntry:
	}
	f.changes = index
	return nil
}

// StoreConfiguration implements raft.ConfigurationStore. It updates the set of members.
func (f *fsm) StoreConfiguration(index uint64, configuration raft.Configuration) {
	if f.undecodable != nil { // the applied index must not pass that entry
		return
	}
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
	f.configured(index)
}

// advance records that everything up to index is applied.
func (f *fsm) advance(index uint64) {
	f.mu.Lock()
	f.applied = index
	f.mu.Unlock()
	f.moved.notify()
}

// index returns the applied index.
func (f *fsm) index() uint64 {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.applied
}

// lastChange returns the index of the last entry passed to the machine.
func (f *fsm) lastChange() uint64 {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.changes
}

// appliedState returns the applied index, and whether this process is registered as of that index.
func (f *fsm) appliedState() (applied uint64, registered bool) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	self := f.members[f.self]
	return f.applied, self != nil && self.Present && self.Process == f.process
}

// wait blocks until index is applied.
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

// memberStates returns the members by ID.
func (f *fsm) memberStates() map[string]memberState {
	_, all := f.indexAndMembers()
	return all
}

// indexAndMembers returns the applied index, and the members as of that index or the next.
func (f *fsm) indexAndMembers() (uint64, map[string]memberState) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	all := make(map[string]memberState, len(f.members))
	for id, s := range f.members {
		all[id] = s.copy()
	}
	return f.applied, all
}

// memberState returns the state of node id, and whether it is a member.
func (f *fsm) memberState(id string) (memberState, bool) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	if s := f.members[id]; s != nil {
		return s.copy(), true
	}
	return memberState{}, false
}

// name returns a member's name, or its ID if the name is unknown.
func (f *fsm) name(id string) string {
	if s, _ := f.memberState(id); s.About.Name != "" {
		return s.About.Name
	}
	return id
}

// done reports whether this process's proposal with the given serial was applied.
func (f *fsm) done(serial uint64) bool {
	f.mu.RLock()
	defer f.mu.RUnlock()
	self := f.members[f.self]
	return self != nil && self.Process == f.process && self.Done.has(serial)
}

// snapshotVersion is the first byte of a snapshot. It is followed by a uint32 length, a snapshotHeader
// as JSON of that length, and the machine's own data.
const snapshotVersion = 1

// snapshotHeader is the fsm's own part of a snapshot.
type snapshotHeader struct {
	Applied uint64
	Members map[string]*memberState
	EraEnds []eraEnd   `json:",omitempty"`
	Terms   []termSpan `json:",omitempty"`

	era uint64 // not stored, but derived from the snapshot's term when the snapshot is restored
}

// readSnapshotHeader reads what precedes the machine's data in a snapshot.
func readSnapshotHeader(r io.Reader) (*snapshotHeader, error) {
	var head [5]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return nil, err
	}
	if head[0] != snapshotVersion {
		return nil, fmt.Errorf("version %d: %w", head[0], ErrLaterRelease)
	}
	text := make([]byte, binary.LittleEndian.Uint32(head[1:]))
	if _, err := io.ReadFull(r, text); err != nil {
		return nil, err
	}
	p := &snapshotHeader{}
	return p, json.Unmarshal(text, p)
}

func (p *snapshotHeader) write(w io.Writer, machine func(io.Writer) error) error {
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

// Snapshot implements raft.FSM.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	if f.stopped {
		return nil, cmp.Or(f.undecodable, ErrForked)
	}
	f.mu.RLock()
	defer f.mu.RUnlock()
	p := &snapshotHeader{Applied: f.applied, Members: map[string]*memberState{}, EraEnds: f.eraEnds, Terms: slices.Clone(f.terms)}
	for id, s := range f.members {
		s := *s
		s.Done.Beyond = slices.Clone(s.Done.Beyond)
		p.Members[id] = &s
	}
	return &fsmSnapshot{p, f.machine.Snapshot()}, nil
}

// fsmSnapshot implements raft.FSMSnapshot.
type fsmSnapshot struct {
	header  *snapshotHeader
	machine func(io.Writer) error
}

// Persist implements raft.FSMSnapshot.
func (s *fsmSnapshot) Persist(sink raft.SnapshotSink) error {
	return s.header.write(sink, s.machine)
}

// Release implements raft.FSMSnapshot.
func (s *fsmSnapshot) Release() {}

// restoreSnapshot replaces the state with a snapshot that ends in the given term. It logs failures, because Raft retries without
// telling operators.
func (f *fsm) restoreSnapshot(snapshot io.Reader, term uint64) error {
	if f.undecodable != nil { // Raft would fall back to an older snapshot
		return f.undecodable
	}
	err := f.restore(snapshot, term)
	if errors.Is(err, ErrLaterRelease) {
		f.stop(fmt.Errorf("a Raft snapshot: %w", err))
		return f.undecodable
	}
	if err != nil {
		f.log.Error("cannot restore a Raft snapshot", "err", err)
	}
	return err
}

func (f *fsm) restore(snapshot io.Reader, term uint64) error {
	r := bufio.NewReader(snapshot)
	p, err := readSnapshotHeader(r)
	if err != nil {
		return err
	}
	p.era = eraOfEntry(p.Applied, term)
	if f.checkSnapshot != nil {
		if err := f.checkSnapshot(p); err != nil {
			return err
		}
	}
	if err := f.machine.Restore(r); err != nil {
		return err
	}
	for _, s := range p.Members {
		s.fenced, s.noticed = time.Now(), time.Now()
		if s.Mark != 0 && s.Marked == 0 { // releases up to 0.6.0 do not record it
			s.Marked = p.Applied
		}
	}
	f.mu.Lock()
	f.members, f.eraEnds, f.terms, f.changes = p.Members, p.EraEnds, p.Terms, p.Applied
	f.mu.Unlock()
	f.advance(p.Applied)
	f.restored()
	f.changed()
	return nil
}

// serials is a set of applied serials, which arrive almost in order.
type serials struct {
	UpTo   uint64   // every serial up to this one was applied or never will be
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

// forget records that no serial below floor will arrive, and merges consecutive serials into UpTo.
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
