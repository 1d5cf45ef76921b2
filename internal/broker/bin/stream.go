package bin

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"amqpd/internal/api"
	"amqpd/internal/broker/backup"
	"amqpd/internal/stream"
)

// The leader of a deleted stream keeps its replica, and an undo copies that to a new stream as a restore would. The messages keep
// their offsets, so the new stream must have no others. The node that the user has asked therefore holds the new stream (meta.Hold)
// before it declares it, and the hold refuses publishes.
//
// What a lowered limit removes from a stream reaches the bin as a replica too (stream.Keeper). That limit may also apply to the new
// stream, and would then drop the messages for good. So such an undo stops unless the new stream's limits leave room for all of them.
//
// Before the first block, the undo notes the StreamState.Mark of the empty stream in the store. As long as the stream has that
// mark, all its messages are from this undo. So its end says where an interrupted undo goes on, and no message is copied twice.

// StreamStep is a request to the leader of the stream that an undo fills.
type StreamStep struct {
	To      Target
	Removal string
	After   StreamState // the state that the block continues
	Block   []byte
	Need    StreamNeed
}

// StreamNeed is what the limits of a stream must allow. Any limits allow the zero value.
type StreamNeed struct {
	Bytes  int64
	Oldest int64 // the time of the first message
}

// StreamState describes the stream that an undo fills.
type StreamState struct {
	// Mark identifies the stream together with the removal's present hold on it. It is 0 without such a hold.
	Mark      uint64
	End       uint64 // the offset after its last message
	WouldDrop bool   // its limits do not allow the step's Need
	Problem   string // why the state is not known or the block is not stored, or ""
}

// replica implements files for a deleted stream, or for what a lowered limit has removed from a stream.
type replica struct{ log *stream.Log }

func (r replica) erase() { r.log.Erase() }

func (r replica) size() Size {
	now := r.log.Stats()
	return Size{Messages: int64(now.Messages + now.Pending), Bodies: now.Bytes}
}

// replica returns the replica that the part keeps, or nil. REQUIRES Bin.mu.
func (p *part) replica() *stream.Log {
	r, _ := p.files.(replica)
	return r.log
}

// KeepStream takes over a replica to which nothing is appended any more, and writes the record. If it returns
// false, the bin is off or too small, and the replica is still the caller's. It must not be called inside a group of the store.
func (b *Bin) KeepStream(r Record, l *stream.Log) bool {
	r.Kind, r.Replica = api.RemovedStream, l.Number()
	content := replica{l}
	size := content.size()
	g := b.store.Begin()
	defer g.End()
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.admits(&r, size.inFiles()) {
		return false
	}
	l.Freeze()
	p := b.partFor(&r)
	b.attach(p, content, size)
	b.write(g, p, nil, new(block), nil)
	if b.isOverBounds() {
		b.Review()
	}
	return true
}

// HasRoomForStream reports whether KeepStream would take a replica of some size now. If not, the messages count as not kept.
func (b *Bin) HasRoomForStream(r Record, size Size) bool {
	b.Measure()
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.admits(&r, size.inFiles())
}

// Replicas returns the store's numbers of the replicas that the bin's records name. No queue may get one of those.
func (b *Bin) Replicas() map[uint64]bool {
	numbers := map[uint64]bool{}
	for _, p := range b.partsWithReplicas() {
		numbers[p.Replica] = true
	}
	return numbers
}

func (b *Bin) partsWithReplicas() (parts []*part) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, x := range b.removals {
		for _, p := range x.parts {
			if p.Replica != 0 {
				parts = append(parts, p)
			}
		}
	}
	slices.SortFunc(parts, func(p, q *part) int { return cmp.Compare(p.Replica, q.Replica) })
	return parts
}

// ClaimStreams opens the replicas that the bin keeps, after all defined streams have claimed theirs. It also keeps those that
// nobody knows, as Keep does for queues. After damage to the store it leaves those to the set, which sets them aside for good.
func (r *Recovery) ClaimStreams(set *stream.Set) {
	b, named := r.b, map[uint64]*part{}
	for _, p := range b.partsWithReplicas() {
		named[p.Replica] = p
	}
	b.mu.Lock()
	keepsUnknown := b.bounds.takesRemovals() && len(b.store.Damage()) == 0
	b.mu.Unlock()
	if len(named) == 0 && !keepsUnknown {
		return
	}
	for _, number := range set.Unclaimed() {
		if p := named[number]; p != nil {
			content := replica{set.Log(number)}
			content.log.Freeze()
			b.mu.Lock()
			b.attach(p, content, content.size())
			b.mu.Unlock()
		} else if keepsUnknown {
			r.keepUnknownStream(set.Log(number))
		}
	}
}

func (r *Recovery) keepUnknownStream(l *stream.Log) {
	b := r.b
	record := Record{ID: IDOf(api.Undefined, b.node.ID(), l.Number()), Reason: api.Undefined, At: b.host.Now()}
	if (replica{l}).size().Messages == 0 || !b.KeepStream(record, l) {
		l.Delete()
	}
}

// ErrStreamInUse says why an undo cannot fill a stream.
var ErrStreamInUse = errors.New("has had other messages, so the old ones cannot get their offsets back")

var errWouldDrop = errors.New("has a max-length-bytes or max-age that would drop the messages again")

// giveBackStream is giveBack for the part of a stream.
func (u *undo) giveBackStream(p *part) bool {
	b := u.b
	to := Target{Vhost: u.request.Vhost, Birth: u.request.Birth, Kind: api.RemovedStream, Name: cmp.Or(u.request.To, p.Name)}
	for progressed := time.Now(); ; {
		b.mu.Lock()
		l := p.replica()
		b.mu.Unlock()
		if l == nil {
			u.finish(p)
			return true
		}
		isFull, err := u.copyBlock(p, l, to)
		switch {
		case isFull:
			u.finish(p)
			b.erasePart(p)
			b.store.Wait(b.store.End()) // after a crash, the bin must not offer a stream again that has been open to publishers
			u.openStream(p, to)
			return true
		case errors.Is(err, ErrStreamInUse):
			u.giveUp(p, fmt.Sprintf("stream '%s' %v: delete that stream first, which moves it to the bin", to.Name, err))
			u.openStream(p, to)
			return true
		case errors.Is(err, errWouldDrop):
			u.giveUp(p, fmt.Sprintf("stream '%s' %v: raise that limit, or name a stream to which its policy does not apply", to.Name, err))
			if u.b.FillStreamOnLeader(StreamStep{To: to}) == (StreamState{}) { // a stream that has a part of the copy waits for the rest
				u.openStream(p, to)
			}
			return true
		case err != nil && (time.Since(progressed) >= stallTimeout || b.node.Context().Err() != nil):
			u.giveUp(p, err.Error())
			return true
		case err != nil:
			b.node.Sleep(retryPause)
		case time.Now().After(u.deadline):
			return false
		default:
			progressed = time.Now()
		}
	}
}

func (u *undo) openStream(p *part, to Target) {
	err := u.b.host.OpenStream(to, p.ID)
	if err != nil {
		u.result.Problems = append(u.result.Problems, fmt.Sprintf("stream '%s' still refuses publishes: %v", to.Name, err))
	}
}

// copyBlock copies the next block of a part's replica, and reports whether that was the last.
func (u *undo) copyBlock(p *part, l *stream.Log, to Target) (isFull bool, err error) {
	b, step := u.b, StreamStep{To: to, Removal: p.ID}
	if p.Reason == api.LimitLowered {
		kept := l.Stats()
		step.Need = StreamNeed{Bytes: kept.Bytes, Oldest: kept.FirstTime}
	}
	state := b.FillStreamOnLeader(step)
	b.mu.Lock()
	hasBegun := state.Mark != 0 && state.Mark == p.doubt.upTo
	b.mu.Unlock()
	switch {
	case state.Problem != "":
		return false, errors.New(state.Problem)
	case state.WouldDrop:
		return false, errWouldDrop
	case hasBegun:
	case state.End > 0:
		return false, ErrStreamInUse
	case state.Mark == 0:
		return false, fmt.Errorf("stream '%s' is not reserved for this undo: a restore or another undo may be filling it", to.Name)
	default:
		b.replaceDoubt(p, state.Mark)
		b.store.Wait(b.store.End())
	}
	block, err := backup.BlockAfter(l, state.End)
	if errors.Is(err, backup.ErrNoBoundary) { // a loss has made the copy's offsets jump
		return false, ErrStreamInUse
	}
	if err != nil {
		return false, fmt.Errorf("the deleted stream cannot be read now: %w", err)
	}
	step.After, step.Block = state, block.Data
	state = b.FillStreamOnLeader(step)
	if state.Problem != "" {
		return false, errors.New(state.Problem)
	}
	u.result.Returned += block.Messages
	u.result.Damaged += block.Damaged
	return block.IsLast, nil
}
