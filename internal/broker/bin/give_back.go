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
	// Selection chooses the messages. A node of the last release would ignore it, but has no histories and gets no conditions.
	Selection Selection
	// Replay is set for a replay of acknowledged messages, and ReplayAt is when that began; see replay.go.
	Replay   Fact
	ReplayAt int64
	// IsPartial means that the undo is not for the whole removal, for example because a node which did not answer may have more.
	// The definitions then stay in the bin, because only they know the queues of the other messages.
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
	bound := b.replayBound(r.Replay)
	if bound == 0 && r.ReplayAt != 0 { // the node had no share then, or did not answer
		r.Selection.Until = min(cmp.Or(r.Selection.Until, r.ReplayAt), r.ReplayAt)
	}
	result.Next = r.From
	result.Next.Before = cmp.Or(r.From.Before, bound, b.next)
	x.undos++
	b.mu.Unlock()
	x.undoing.Lock()
	defer x.undoing.Unlock()
	selector, err := b.newSelector(r.Selection, r.Vhost, result.Next.Before)
	if err != nil {
		result.Done, result.Problems = true, []string{err.Error()}
	}
	u := undo{b: b, request: r, selector: selector, result: &result, reader: b.store.NewReader(), deadline: time.Now().Add(callTime)}
	for !result.Done {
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
	selector *selector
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
		cursor := &u.result.Next.LastExpired
		began, outcome := *cursor, Outcome{}
		b.mu.Lock()
		isFilling := p.isFilling() && !p.of.dropped
		b.mu.Unlock()
		w := b.windowAfter(p, u.selector, began)
		if len(w.entries) > 0 {
			outcome = u.step(p, &w)
		} else {
			*cursor = w.upTo
		}
		isStalled := *cursor == began && (time.Since(progressed) >= stallTimeout || b.node.Context().Err() != nil)
		switch {
		case outcome.Unknown || (isStalled && len(w.entries) > 0):
			u.giveUp(p, outcome.Problem)
			return true
		case len(w.entries) == 0 && w.isLast && (isStalled || !isFilling): // a deleted queue may add messages for as long as it owes dead letters
			u.finish(p)
			return true
		case *cursor == began:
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

// giveUp ends the undo of a part, and counts the chosen messages that the undo has not reached.
func (u *undo) giveUp(p *part, problem string) {
	u.b.mu.Lock()
	u.result.Left += p.used.inFiles
	u.b.mu.Unlock()
	for w := (window{upTo: u.result.Next.LastExpired}); !w.isLast; {
		w = u.b.windowAfter(p, u.selector, w.upTo)
		chosen, _ := u.selector.matching(u.reader, w.entries) // the count is then too low, but the undo has failed anyway
		u.result.Left += int64(len(chosen))
		u.b.store.ReleaseAll(positionsOf(w.entries))
	}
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
	p.isClosed = false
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

// step returns the chosen messages of a window, as far as their target takes them, and advances the cursor. It releases the
// window's references.
func (u *undo) step(p *part, w *window) Outcome {
	b, result := u.b, u.result
	defer b.store.ReleaseAll(positionsOf(w.entries))
	chosen, err := u.selector.matching(u.reader, w.entries)
	if err != nil {
		return Outcome{Problem: err.Error()}
	}
	stays, advice := u.staying(p)
	entries := slices.DeleteFunc(slices.Clone(chosen), func(e store.Entry) bool { return stays(&e) })
	if len(entries) < len(chosen) {
		u.report(advice)
	}
	entries, rolledBack := u.withoutRolledBack(p, entries)
	var outcome Outcome
	var taken int
	if len(entries) > 0 {
		outcome, taken = u.offer(p, entries)
	}
	cursor := w.upTo
	if outcome.Stored < len(entries) {
		cursor = entries[outcome.Stored].Seq - 1
	}
	for _, e := range chosen {
		if _, isDropped := slices.BinarySearch(rolledBack, e.Seq); e.Seq <= cursor && !isDropped {
			result.Left++
		}
	}
	result.Left -= int64(taken)
	result.Next.LastExpired = cursor
	return outcome
}

// offer passes some entries to their target. In the outcome, Stored counts the entries that the undo has dealt with. taken is the
// number of those that have left the bin.
func (u *undo) offer(p *part, entries []store.Entry) (outcome Outcome, taken int) {
	b, to := u.b, u.target(p)
	leader, err := b.host.LeaderOf(to)
	if err != nil {
		return Outcome{Problem: err.Error()}, 0
	}
	b.mu.Lock()
	for i := range entries {
		if e := &entries[i]; e.Seq <= p.doubt.upTo || p.mayBeElsewhere() {
			e.Flags |= store.FlagRedelivered
		}
		entries[i].Due = max(entries[i].Due, 0) // see referTo
	}
	b.mu.Unlock()
	list, err := u.read(p, entries)
	if len(list) == 0 && err != nil {
		outcome = u.skipIfDamaged(p, entries[0], err)
		return outcome, outcome.Stored
	}
	earlier := b.setDoubt(p, entries[len(list)-1].Seq)
	b.store.Wait(b.store.End())
	outcome = b.returnTo(leader, to, list)
	u.conclude(p, entries[:outcome.Stored], list, outcome)
	if !outcome.Unknown {
		b.replaceDoubt(p, earlier)
	}
	return outcome, outcome.Stored - len(outcome.Skipped)
}

// conclude counts the entries that their target has dealt with, and takes those out of the bin that the target has taken.
func (u *undo) conclude(p *part, entries []store.Entry, list []archive.Message, outcome Outcome) {
	now, isQueue := u.b.host.Now(), u.target(p).Kind == api.RemovedQueue
	var returned []store.Entry
	for i, e := range entries {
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

// withoutRolledBack returns the entries that may go back. An undecided message is dropped if its rollback was confirmed after
// the message left the queue, and dropped has the sequence numbers of such messages. A node that does not answer may know of a
// rollback, so all undecided messages then stay in the bin.
func (u *undo) withoutRolledBack(p *part, entries []store.Entry) (rest []store.Entry, dropped []uint64) {
	var facts []Fact
	for _, e := range entries {
		if isUndecided(&e) {
			facts = append(facts, Rollback(p.Vhost, p.Name, e.Key))
		}
	}
	if len(facts) == 0 {
		return entries, nil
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
			rolledBack, dropped = append(rolledBack, e), append(dropped, e.Seq)
		case len(missing) > 0:
			u.report(fmt.Sprintf("%s did not answer, and may know that undecided messages were rolled back: repeat this when all nodes are back", strings.Join(missing, " and ")))
		default:
			rest = append(rest, e)
		}
		times = times[1:]
	}
	u.result.RolledBack += int64(len(rolledBack))
	u.b.take(p, rolledBack)
	return rest, dropped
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
