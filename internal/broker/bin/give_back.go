package bin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"amqpd/internal/api"
	"amqpd/internal/api/archive"
	"amqpd/internal/broker/queues/handling"
	"amqpd/internal/message"
	"amqpd/queue"
	"amqpd/store"
)

// An undo works in steps. A step reads a part's oldest messages, passes them to the leader of their target, and takes them out
// of the bin once they are confirmed there. So an interrupted undo goes on with what is left. A crash between the confirm and
// the settlement repeats one step. For that case a step first notes in the store which messages it is about to return.

const (
	stepMessages = 4096
	stepBytes    = 4 << 20
	// callTime is the time after which GiveBack begins no further step, so that its caller can stop or show progress.
	callTime = time.Second
	// stallTimeout is how long a target may take nothing before the undo leaves the rest in the bin. Consumers may make room in
	// that time, and a queue that has just been declared gets its replicas.
	stallTimeout = 3 * time.Second
	retryPause   = 200 * time.Millisecond
	// copyGrace is the time, in milliseconds, for which an undo counts as running after a call of GiveBack.
	copyGrace = 30_000
)

// leftMeanwhile is the problem of an undo that cannot know whether all messages have returned.
const leftMeanwhile = "the removal has left the bin meanwhile: somebody else has undone or forgotten it, or the node needed the room"

// Target names a queue, a stream or an exchange.
type Target struct {
	Vhost string
	Birth uint64 // of the virtual host, as the user was checked against it
	Kind  api.RemovedKind
	Name  string
	// FromHistory means that the messages return from the target's history. They get a fresh TTL, and an exchange routes them again.
	FromHistory bool
}

// Outcome is the result of returning some messages to their target.
type Outcome struct {
	Stored  int    // the target has dealt with so many of the first messages
	Unknown bool   // it may have more of them
	Problem string // why it has not dealt with all or has skipped some, or ""
	// Skipped has the indexes of those among Stored that the target has not taken, so that they stay in the bin.
	Skipped    []int
	Duplicates api.Duplicates // those of Skipped whose keys the target knows
}

// doubt says which of a part's messages an interrupted step may have returned.
type doubt struct {
	note uint64 // 0 if the part is not in the store
	upTo uint64 // a sequence number, or 0; for a stream the StreamState.Mark of the copy that an undo has begun
}

// Request asks a node to go on with its share of an undo.
type Request struct {
	ID    string
	Vhost string
	Birth uint64
	To    string // the queue that gets the messages, or "" for those that they came from
	From  Cursor
	// Since is the time up to which the messages of a history are hidden from the user.
	Since int64
	// IsPartial means that a node which did not answer may have more of the removal. The definitions then stay in the bin, because
	// only they know the queues of that node's messages.
	IsPartial bool
}

// Cursor is how far the undo has come on one node. The zero value is the beginning.
type Cursor struct {
	Part int
	// Before keeps out the messages that have come into a history since the undo began. They may be the returned ones, which
	// their queue has dropped again.
	Before uint64
	// LastExpired is the sequence number of the last message of the part that the undo has dealt with, or 0. Those up to there
	// that are still in the bin stay, for example because they have expired. The nodes of the last release know the field by this name.
	LastExpired uint64
}

// Progress is the result of one call of GiveBack.
type Progress struct {
	Returned   int64
	Expired    int64 // those of Returned whose deadline had passed
	Damaged    int64 // messages that could not be read, and are dropped
	RolledBack int64 // messages whose rollback was confirmed while they were in the bin, and that are dropped
	Retained   int64 // retained messages of a virtual host that are back
	Duplicates api.Duplicates
	Left       int64 // messages that stay in the bin because of Problems
	Problems   []string
	Next       Cursor
	Done       bool
}

// GiveBack returns messages for about callTime. The caller has declared the removal's definitions, and repeats the call until
// the result says Done.
func (b *Bin) GiveBack(r Request) (result Progress) {
	b.mu.Lock()
	x := b.removals[r.ID]
	if x == nil {
		b.mu.Unlock()
		return Progress{Done: true, Problems: []string{leftMeanwhile}}
	}
	x.undos++
	result.Next = r.From
	result.Next.Before = cmp.Or(r.From.Before, b.next)
	b.mu.Unlock()
	x.undoing.Lock()
	defer x.undoing.Unlock()
	u := undo{b: b, request: r, result: &result, reader: b.store.NewReader(), deadline: time.Now().Add(callTime)}
	for {
		b.mu.Lock()
		parts := x.parts
		b.mu.Unlock()
		result.Done = result.Next.Part >= len(parts)
		if result.Done || !u.giveBack(parts[result.Next.Part]) {
			break
		}
		result.Next.Part++
		result.Next.LastExpired = 0
	}
	b.mu.Lock()
	x.undos--
	if result.Returned > 0 || !result.Done { // repeating an undo that gets nowhere must not keep the removal for ever
		x.copyingUntil = b.host.Now() + copyGrace
	}
	result.Done = result.Done || x.isSpent()
	b.mu.Unlock()
	b.dropIfSpent(x)
	b.store.Wait(b.store.End())
	return result
}

// undo is the state of one call of GiveBack.
type undo struct {
	b        *Bin
	request  Request
	result   *Progress
	reader   *store.Reader
	deadline time.Time
}

// giveBack returns a part's messages, and reports whether the undo is finished with that part.
func (u *undo) giveBack(p *part) bool {
	b := u.b
	if p.Kind == api.RemovedStream {
		return u.giveBackStream(p)
	}
	if p.Kind == api.RemovedVhost && b.KeepsRetained(p.ID) {
		copied, err := b.host.ReturnRetained(p.tenant(), u.target(p))
		u.result.Retained += copied
		if err != nil {
			u.giveUp(p, fmt.Sprintf("the retained messages are not all back: %v", err))
			return true
		}
	}
	for progressed := time.Now(); ; {
		entries, isFilling := u.peek(p)
		outcome := Outcome{}
		if len(entries) > 0 {
			outcome = u.step(p, entries)
		}
		isStalled := outcome.Stored == 0 && (time.Since(progressed) >= stallTimeout || b.node.Context().Err() != nil)
		switch {
		case outcome.Unknown || (isStalled && len(entries) > 0):
			u.giveUp(p, outcome.Problem)
			return true
		case len(entries) == 0 && (isStalled || !isFilling): // a deleted queue may add messages for as long as it owes dead letters
			u.finish(p)
			return true
		case outcome.Stored == 0:
			b.node.Sleep(retryPause)
		case time.Now().After(u.deadline):
			return false
		default:
			progressed = time.Now()
		}
	}
}

// adviceOnExpired says how to get the expired messages that an undo has left in the bin.
func (p *part) adviceOnExpired() string {
	remedy := "undo them into another queue, which ends that TTL"
	if p.InVhost { // the undo of a virtual host takes no other queue
		remedy = "give it a dead-letter exchange by a policy, and repeat the undo"
	}
	return fmt.Sprintf("their TTL has run out, so queue '%s' would drop them: %s", p.Name, remedy)
}

func (u *undo) giveUp(p *part, problem string) {
	u.b.mu.Lock()
	defer u.b.mu.Unlock()
	u.result.Left += p.used.messages - u.hidden(p)
	u.report(problem)
}

// report adds a problem to the result, unless that has it already.
func (u *undo) report(problem string) {
	if !slices.Contains(u.result.Problems, problem) {
		u.result.Problems = append(u.result.Problems, problem)
	}
}

// finish records that a part has no more messages for this undo. If they have gone to another queue, the definitions of a deleted
// queue stay in the bin for a second undo.
func (u *undo) finish(p *part) {
	u.b.mu.Lock()
	defer u.b.mu.Unlock()
	isWhole := u.request.To == "" && !u.request.IsPartial
	p.undone = p.undone || isWhole || p.Kind == api.RemovedStream // the record of a stream goes with its replica
	if p.of.dropped {
		u.report(leftMeanwhile)
	}
	u.result.Left += max(p.messagesUpTo(u.result.Next.LastExpired)-u.hidden(p), 0)
	p.isClosed = false
}

// hidden returns the number of a part's messages that the user may not see. They are its oldest. REQUIRES Bin.mu.
func (u *undo) hidden(p *part) int64 {
	if !p.isHistory() {
		return 0
	}
	return p.used.messages - p.usedSince(u.request.Since).messages
}

// target returns where the undo puts a part's messages.
func (u *undo) target(p *part) Target {
	to := Target{Vhost: u.request.Vhost, Birth: u.request.Birth, Kind: p.Kind, Name: p.Name, FromHistory: p.isHistory()}
	if u.request.To != "" {
		to.Kind, to.Name, to.FromHistory = api.RemovedQueue, u.request.To, false
	}
	return to
}

// adviceOnDuplicates says how to get the duplicates that an undo has left in the bin.
func adviceOnDuplicates(queue string) string {
	return fmt.Sprintf("queue '%s' has already had their deduplication keys: to get them all the same, undo them into another queue", queue)
}

// staying returns the test for the messages of a part that this undo leaves in the bin, and the advice for those.
//
// The bin has the only copy of a message, so it keeps an expired one that its queue would drop at once. A duplicate would be
// delivered twice if its queue had forgotten the key by now. A queue that the operator has chosen gets both kinds.
func (u *undo) staying(p *part) (stays func(*store.Entry) bool, advice string) {
	now := u.b.host.Now()
	switch {
	case u.request.To == "" && p.isHistory():
		return func(e *store.Entry) bool { return Fate(e.Priority) == Duplicate }, adviceOnDuplicates(p.Name)
	case u.request.To == "" && u.b.host.DropsExpired(u.target(p)):
		return func(e *store.Entry) bool { return e.Expiry != 0 && e.Expiry <= now }, p.adviceOnExpired()
	}
	return func(*store.Entry) bool { return false }, ""
}

// candidates returns the entries that the next step may return, oldest first. It passes over those that stay, and reports whether
// there were any. REQUIRES Bin.mu.
func (u *undo) candidates(p *part, stays func(*store.Entry) bool) (entries []store.Entry, hasPassed bool) {
	cursor := &u.result.Next
	isHidden := func(leftAt int64) bool { return p.isHistory() && leftAt <= u.request.Since }
	var unpacked []store.Entry
	for _, k := range p.blocksFrom(cursor.LastExpired + 1) {
		if len(entries) >= stepMessages {
			break
		}
		if isHidden(k.at) {
			continue
		}
		unpacked = k.unpack(unpacked[:0])
		for i := range unpacked {
			switch e := &unpacked[i]; {
			case p.isHistory() && e.Seq >= cursor.Before:
				return entries, hasPassed
			case e.Seq <= cursor.LastExpired || isHidden(e.Expiry):
			case !stays(e):
				entries = append(entries, *e)
			case len(entries) == 0:
				cursor.LastExpired, hasPassed = e.Seq, true
			default:
				hasPassed = true
			}
		}
	}
	return entries, hasPassed
}

// peek returns the entries for the next step, each with a reference for the caller.
func (u *undo) peek(p *part) (entries []store.Entry, isFilling bool) {
	b := u.b
	stays, advice := u.staying(p)
	b.mu.Lock()
	defer b.mu.Unlock()
	entries, hasPassed := u.candidates(p, stays)
	if hasPassed {
		u.report(advice)
	}
	n, size := 0, 0
	for ; n < min(len(entries), stepMessages) && size < stepBytes; n++ {
		e := &entries[n]
		if e.Seq <= p.doubt.upTo || p.mayBeElsewhere() {
			e.Flags |= store.FlagRedelivered
		}
		size += int(e.Size)
	}
	b.store.RetainAll(positionsOf(entries[:n]))
	return entries[:n], p.isFilling() && !p.of.dropped
}

// step returns some of a part's oldest entries, and releases the references of peek. In the result, Stored counts the entries
// that the undo has dealt with.
func (u *undo) step(p *part, entries []store.Entry) Outcome {
	b := u.b
	defer b.store.ReleaseAll(positionsOf(entries))
	to := u.target(p)
	leader, err := b.host.LeaderOf(to)
	if err != nil {
		return Outcome{Problem: err.Error()}
	}
	all, last := len(entries), entries[len(entries)-1].Seq
	entries = u.withoutRolledBack(p, entries)
	if len(entries) == 0 {
		u.result.Next.LastExpired = last
		return Outcome{Stored: all}
	}
	list, err := u.read(p, entries)
	if len(list) == 0 && err != nil {
		return u.skipIfDamaged(p, entries[0], err)
	}
	earlier := b.setDoubt(p, entries[len(list)-1].Seq)
	b.store.Wait(b.store.End())
	outcome := b.returnTo(leader, to, list)
	u.conclude(p, entries[:outcome.Stored], list, outcome)
	if !outcome.Unknown {
		b.replaceDoubt(p, earlier)
	}
	return outcome
}

// conclude counts the entries that their target has dealt with, and takes those out of the bin that the target has taken.
func (u *undo) conclude(p *part, entries []store.Entry, list []archive.Message, outcome Outcome) {
	now, isQueue := u.b.host.Now(), u.target(p).Kind == api.RemovedQueue
	var returned []store.Entry
	for i, e := range entries {
		u.result.Next.LastExpired = e.Seq
		if _, isSkipped := slices.BinarySearch(outcome.Skipped, i); isSkipped {
			continue
		}
		returned = append(returned, e)
		if isQueue && list[i].Time != 0 && list[i].Time <= now {
			u.result.Expired++
		}
	}
	u.result.Returned += int64(len(returned))
	u.b.take(p, returned)
	u.result.Duplicates.Add(outcome.Duplicates)
	if len(outcome.Skipped) > int(outcome.Duplicates.Count) {
		u.report(outcome.Problem)
	}
	if outcome.Duplicates.Count > 0 && isQueue {
		u.report(adviceOnDuplicates(u.target(p).Name))
	}
}

// withoutRolledBack returns the entries that may go back. It drops the undecided messages whose rollback was confirmed since
// they left their queue. If a node does not answer, it may know of a rollback, so all undecided messages stay in the bin.
func (u *undo) withoutRolledBack(p *part, entries []store.Entry) (rest []store.Entry) {
	var facts []Fact
	for _, e := range entries {
		if isUndecided(&e) {
			facts = append(facts, Rollback(p.Vhost, p.Name, e.Key))
		}
	}
	if len(facts) == 0 {
		return entries
	}
	times, missing := u.b.Times(RolledBack, facts)
	var rolledBack []store.Entry
	for _, e := range entries {
		if !isUndecided(&e) {
			rest = append(rest, e)
			continue
		}
		switch {
		case times[0] >= p.At:
			rolledBack = append(rolledBack, e)
		case len(missing) > 0:
			u.report(fmt.Sprintf("%s did not answer, and may know that undecided messages were rolled back: repeat this when all nodes are back", strings.Join(missing, " and ")))
		default:
			rest = append(rest, e)
		}
		times = times[1:]
	}
	u.result.RolledBack += int64(len(rolledBack))
	u.b.take(p, rolledBack)
	return rest
}

func isUndecided(e *store.Entry) bool {
	role := queue.RoleOf(e)
	return role == queue.Prepare || role == queue.Cancellable
}

// errMalformed is the error for stored bytes that have their checksum, but are no message.
var errMalformed = fmt.Errorf("it is no message: %w", store.ErrCorrupt)

// read returns the messages of the entries, up to the first that cannot be read.
func (u *undo) read(p *part, entries []store.Entry) (list []archive.Message, err error) {
	u.reader.Expect(store.Messages(entries, func(e *store.Entry) (store.Pos, uint32) { return e.Pos, e.Size }))
	defer u.reader.Done()
	archiver := handling.Archiver{Taken: u.b.host.Now()}
	for i := range entries {
		payload, err := u.reader.Read(entries[i].Pos)
		if err == nil && !message.Valid(payload) {
			err = errMalformed
		}
		if err != nil {
			return list, err
		}
		m := archiver.Archived(&entries[i], slices.Clone(payload))
		if p.isHistory() { // there Expiry is when the message left
			m.Time = 0
		}
		if u.request.To != "" {
			adaptToOtherQueue(p, &m)
		}
		list = append(list, m)
	}
	return list, nil
}

// adaptToOtherQueue changes the times of a message that goes to a queue which the operator has chosen. The operator may only want to
// look at the message there, so its old deadline ends, as in a dead-letter queue.
func adaptToOtherQueue(p *part, m *archive.Message) {
	if p.Kind == api.RemovedExchange && p.Reason == api.Deleted { // there the time is when the message is due
		m.Due = m.Time
	}
	m.Time = 0
}

// skipIfDamaged drops a message that can never be read, so that it does not hold up those behind it.
func (u *undo) skipIfDamaged(p *part, e store.Entry, err error) Outcome {
	if !store.Lost(err) {
		return Outcome{Problem: fmt.Sprintf("a message cannot be read now: %v", err)}
	}
	u.result.Damaged++
	u.b.take(p, []store.Entry{e})
	return Outcome{Stored: 1}
}

// take takes some entries, which are in ascending order, out of a part.
func (b *Bin) take(p *part, entries []store.Entry) {
	if len(entries) == 0 {
		return
	}
	b.mu.Lock()
	blocks := p.blocksFrom(entries[0].Seq)
	behind := p.blocksFrom(entries[len(entries)-1].Seq)
	blocks = slices.Clone(blocks[:min(len(blocks)-len(behind)+1, len(blocks))])
	b.mu.Unlock()
	for _, k := range blocks {
		b.takeFrom(p, k, func(e *store.Entry) bool {
			_, found := slices.BinarySearchFunc(entries, e.Seq, func(e store.Entry, seq uint64) int { return cmp.Compare(e.Seq, seq) })
			return found
		})
	}
}

// setDoubt notes that the messages up to a sequence number may be in their target. It returns the number that held before.
func (b *Bin) setDoubt(p *part, upTo uint64) (earlier uint64) {
	b.mu.Lock()
	earlier = p.doubt.upTo
	b.mu.Unlock()
	b.replaceDoubt(p, max(upTo, earlier))
	return earlier
}

// replaceDoubt changes a part's doubt, in memory and in the store. 0 stands for no doubt.
func (b *Bin) replaceDoubt(p *part, upTo uint64) {
	g := b.store.Begin()
	defer g.End()
	b.mu.Lock()
	defer b.mu.Unlock()
	if p.of.dropped { // erase settles the note that the part has now
		return
	}
	if p.doubt.note != 0 {
		g.Settle(storeQueue, []store.Range{{From: p.doubt.note, To: p.doubt.note}})
	}
	p.doubt = doubt{upTo: upTo}
	if upTo != 0 && p.stored.Seq != 0 {
		p.doubt.note = b.number()
		g.Enqueue(storeQueue, []store.Entry{{Seq: p.doubt.note, Group: doubtNote, About: p.stored.Seq, Due: int64(upTo)}})
	}
}
