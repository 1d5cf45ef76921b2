package bin

import (
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"amqpd/internal/api"
	"amqpd/internal/api/archive"
	"amqpd/internal/broker/peers/peer"
	"amqpd/store"
)

// Host is the broker, as far as the bin needs it.
type Host interface {
	// Now returns the steady time in Unix milliseconds.
	Now() int64
	// Bounds measures how much the bin may hold now. It may make system calls.
	Bounds() Bounds
	// QuotaLeft returns the bytes that a virtual host's queues leave of its max-stored-bytes, if it has that limit.
	QuotaLeft(of Tenant) (bytes int64, isLimited bool)
	// Evicted tells the operator that a removal has left the bin for lack of room.
	Evicted(r *Record, messages int64)
	// Outlook says whether the bin would keep the messages of a queue that this node leads.
	Outlook(of Target) api.Outlook
	// LeaderOf returns the ID of the node that leads a target, or why the target cannot take messages now.
	LeaderOf(to Target) (node string, err error)
	// DropsExpired reports whether a target is a queue without a dead-letter exchange, in which an expired message would end.
	DropsExpired(to Target) bool
	// Return adds messages to a target that this node leads, in order, and waits until they are as safe as confirmed ones.
	Return(to Target, list []archive.Message) Outcome
	// FillStream adds a block to a stream that this node leads, if the stream is in the state that the step expects. It waits until
	// the block is as safe as a confirmed message. For a step without a block it only returns the state.
	FillStream(step StreamStep) StreamState
	// Compile prepares Selection.Content for the messages of a virtual host.
	Compile(vhost string, content []byte) (Matcher, error)
	// ReturnRetained copies the retained messages of a deleted virtual host to the one of a target, and returns their number.
	ReturnRetained(deleted Tenant, to Target) (int64, error)
	// OpenStream ends the hold that the undo of a removal has on a stream.
	OpenStream(to Target, removal string) error
}

// Bin is the bin of one node. It is safe for concurrent use.
type Bin struct {
	node  *peer.Node
	host  Host
	store *store.Store
	wake  chan struct{} // capacity 1; see Review

	notKept atomic.Uint64

	mu           sync.Mutex
	next         uint64                         // the sequence number of the next entry
	removals     map[string]*removal            // by ID
	named        map[string]map[string]*removal // the same, by the name of their first part. Each purge or deletion by a person asks for one name
	byClients    map[string][]*removal          // the changes that clients have made, by virtual host and oldest first
	facts        map[FactKind]*facts
	used         usage
	histories    usage // the part of used that histories hold
	historyCount int
	unspilled    unspilled

	bounds     Bounds // as last measured
	measuredAt int64
	others     int64 // the bytes on the volume that are not the bin's; see followOthers
}

// removal is this node's share of a removal. Bin.mu guards all fields but undoing.
type removal struct {
	id           string
	parts        []*part // shrinks only in a change, so that an undo of messages can name a part by its index
	byName       map[partName]*part
	lost         map[string]*part // the last part that has deleted or overwritten the definition with a key
	added        int              // the definitions that its edits have added
	used         usage
	last         int64 // the time of its newest messages
	undos        int   // calls of GiveBack that have not returned
	copyingUntil int64 // until this time an undo counts as running, even between two calls of GiveBack
	dropped      bool  // it is no longer in Bin.removals

	undoing sync.Mutex // held during a call of GiveBack
}

// part has the messages that a removal has taken from one queue or exchange. Bin.mu guards all fields but Record.
type part struct {
	Record
	of     *removal
	blocks []*block // oldest first
	files  files    // in place of blocks, or nil
	edits  []Edit   // those of the record that no undo has restored yet
	used   usage
	stored store.Entry // of the record; its Seq is 0 while the record is only in memory

	fills []*Fill // those that are open, and those that have ended unconfirmed
	doubt doubt
	cut   mark // how many of its messages were not kept for want of room, and when the last of those left its queue
	history
	// undone means that an undo has declared the part's definitions, and has given back all its blocks so far.
	undone bool
}

// usage is what a block, a part, a removal or the bin holds.
type usage struct {
	messages  int64
	transient int64      // those of the messages that are not in the log
	inFiles   int64      // those of the messages that are in files of their own
	bodies    int64      // bytes of their bodies, or of those files
	records   int64      // bytes of records
	memory    int64      // bytes of records and packed entries
	fates     fateCounts // only of histories
}

// messageOverhead stands for the bytes that a message has on disk besides its body, which an entry does not know.
const messageOverhead = 128

func (u usage) onDisk() int64 { return u.bodies + (u.messages-u.inFiles)*messageOverhead + u.records }

func (u *usage) add(v usage, sign int64) {
	u.messages += sign * v.messages
	u.transient += sign * v.transient
	u.inFiles += sign * v.inFiles
	u.bodies += sign * v.bodies
	u.records += sign * v.records
	u.memory += sign * v.memory
	for fate, n := range v.fates {
		u.fates[fate] += int32(sign) * n
	}
}

// count adds v to the usage of a part and of all that contains the part. REQUIRES mu.
func (b *Bin) count(p *part, v usage, sign int64) {
	p.used.add(v, sign)
	p.of.used.add(v, sign)
	if !p.of.dropped {
		b.countInTotals(p, v, sign)
	}
}

func (b *Bin) countInTotals(p *part, v usage, sign int64) {
	b.used.add(v, sign)
	if p.isHistory() {
		b.histories.add(v, sign)
	}
}

// partMemory estimates the memory of a part without its definitions.
const partMemory = 900

// partFor returns the part that a record describes, and creates the part if necessary. REQUIRES mu.
func (b *Bin) partFor(r *Record) *part {
	x := b.removals[r.ID]
	if x == nil {
		x = &removal{id: r.ID, byName: map[partName]*part{}}
		b.removals[r.ID] = x
		if b.named[r.Name] == nil {
			b.named[r.Name] = map[string]*removal{}
		}
		b.named[r.Name][r.ID] = x
		if r.Reason == api.History {
			b.historyCount++
		}
	}
	x.last = max(x.last, r.At)
	name := r.name()
	p := x.byName[name]
	if p == nil {
		p = &part{Record: *r, of: x}
		x.parts, x.byName[name] = append(x.parts, p), p
		size := int64(len(r.Definitions) + 8*len(r.Queues) + partMemory)
		b.count(p, usage{records: size, memory: size}, 1)
		b.takeInEdits(p)
	}
	return p
}

// isSpent reports whether the removal has nothing left that an undo could bring back. A history also stays to say what it
// has not kept. REQUIRES Bin.mu.
func (x *removal) isSpent() bool {
	return x.used.messages == 0 && x.undos == 0 && !slices.ContainsFunc(x.parts, func(p *part) bool {
		return len(p.edits) > 0 || p.isFilling() || p.files != nil || (p.isHistory() && p.cut.value > 0) || (p.hasDefinitions() && !p.undone)
	})
}

// dropIfSpent drops a removal that has nothing left.
func (b *Bin) dropIfSpent(x *removal) {
	b.mu.Lock()
	isSpent := x.isSpent() && b.unlist(x)
	b.mu.Unlock()
	if isSpent {
		b.erase(x)
	}
}

// unlist takes a removal out of the bin. If it returns true, the caller must call erase. REQUIRES mu.
func (b *Bin) unlist(x *removal) bool {
	if x.dropped {
		return false
	}
	delete(b.removals, x.id)
	name := x.parts[0].Name
	delete(b.named[name], x.id)
	if len(b.named[name]) == 0 {
		delete(b.named, name)
	}
	b.unlistEdits(x)
	b.countInTotals(x.parts[0], x.used, -1)
	if x.parts[0].isHistory() {
		b.historyCount--
	}
	x.dropped = true
	return true
}

// erase settles and releases all that an unlisted removal has.
func (b *Bin) erase(x *removal) {
	for _, p := range x.parts {
		b.erasePart(p)
	}
}

// erasePart settles and releases all that a part has. The record goes last, so that a crash leaves no block without one.
func (b *Bin) erasePart(p *part) {
	b.eraseFiles(p)
	b.mu.Lock()
	blocks := slices.Clone(p.blocks)
	b.mu.Unlock()
	for _, k := range blocks {
		b.takeFrom(p, k, everyEntry)
	}
	b.dropConsumers(p)
	b.mu.Lock()
	record, notes := p.stored, []uint64{p.doubt.note, p.cut.note, p.fullest.note}
	p.stored, p.doubt, p.cut, p.fullest = store.Entry{}, doubt{}, mark{}, mark{}
	for _, f := range p.fills {
		notes = append(notes, f.note)
	}
	b.mu.Unlock()
	b.settle(append(notes, record.Seq)...)
	if record.Seq != 0 {
		b.store.Release(record.Pos)
	}
}

// Forget durably erases this node's share of a removal, and returns its number of messages.
func (b *Bin) Forget(id string) (messages int64) {
	b.mu.Lock()
	x := b.removals[id]
	if x != nil {
		messages = x.used.messages
		b.unlist(x)
	}
	b.mu.Unlock()
	if x != nil {
		b.erase(x)
	}
	b.store.Wait(b.store.End())
	return messages
}

// Stats has the totals of one node's bin.
type Stats struct {
	Removals, Messages int64
	Bytes              int64 // on disk, estimated
	// NotKept counts the messages that found no room in the bin, or that left it for lack of room.
	NotKept uint64
}

// Stats returns the current totals.
func (b *Bin) Stats() Stats {
	b.mu.Lock()
	defer b.mu.Unlock()
	return Stats{
		Removals: int64(len(b.removals)), Messages: b.used.messages, Bytes: b.held(), NotKept: b.NotKept(),
	}
}

// NotKept returns the number of the messages that have found no room in the bin, or have left it for lack of room.
func (b *Bin) NotKept() uint64 { return b.notKept.Load() }

// noteNotKept counts and logs messages for which the bin has no room. A node that is short of room is so for a while, so only
// one warning is logged for many removals.
func (b *Bin) noteNotKept(r *Record, messages int64) {
	if messages == 0 {
		return
	}
	b.notKept.Add(uint64(messages))
	text, level := "the bin has no room for removed messages, so that removal cannot be undone", slog.LevelWarn
	if r.Reason == api.History { // a queue that serves as a ring buffer does this all day
		text, level = "the bin has no room for all dropped messages, so a history reaches back less far", slog.LevelInfo
	}
	if b.node.MayWarn(0, text) {
		b.node.Log().LogAttrs(b.node.Context(), level, text, slog.String("vhost", r.Vhost), slog.String("queue", r.Name), slog.Int64("messages", messages))
	}
}
