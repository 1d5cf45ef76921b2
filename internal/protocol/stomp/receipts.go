package stomp

import (
	"cmp"
	"slices"
	"sync"

	"amqpd/internal/protocol"
)

// maxWaiting limits the receipts that wait for a confirm, in bytes.
const maxWaiting = 64 << 20

// keptReceipts is the most memory, in bytes, that a connection keeps while no receipt waits.
const keptReceipts = 16 << 10

// receipts sends RECEIPT frames in the order of the frames that asked for them. That of a SEND waits for its confirm,
// and so do all behind it.
type receipts struct {
	mu        sync.Mutex
	frames    []byte             // the waiting frames, encoded; the first starts at head
	waiting   []waitingReceipt   // from first
	head      int                // index in frames
	first     int                // index in waiting
	confirmed uint64             // all publishes up to this one have an outcome
	early     []protocol.Confirm // outcomes beyond that, in order
	refused   bool               // a message with a receipt was nacked, so no more receipts are sent

	subscribing []byte // the id of a receipt that is due with the next consume-ok

	done      func() // see whenDone
	doneAfter uint64
}

type waitingReceipt struct {
	publish uint64 // the number of the SEND, or 0 for another frame
	size    int    // in frames
}

// dueReceipts is the Method that writes the receipts that wait for nothing.
type dueReceipts struct{}

func (dueReceipts) Append(b []byte, _ uint16) []byte { return b }

const receiptCommand = "RECEIPT\n"

func appendReceipt(b []byte, v version, id []byte) []byte {
	return append(appendHeader(append(b, receiptCommand...), v, "receipt-id", id), "\n"+frameEnd...)
}

// add queues a receipt.
func (r *receipts) add(v version, id []byte, publish uint64) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.frames)-r.head > maxWaiting {
		return fail("Too many receipts", "more than %d bytes of receipts are waiting for a confirm", maxWaiting)
	}
	r.addLocked(v, id, publish)
	return nil
}

func (r *receipts) addLocked(v version, id []byte, publish uint64) {
	before := len(r.frames)
	r.frames = appendReceipt(r.frames, v, id)
	r.waiting = append(r.waiting, waitingReceipt{publish, len(r.frames) - before})
}

// addError queues an ERROR in the place of its frame's receipt. It returns false if too much waits already.
func (r *receipts) addError(frame []byte) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.frames)-r.head > maxWaiting {
		return false
	}
	r.frames = append(r.frames, frame...)
	r.waiting = append(r.waiting, waitingReceipt{size: len(frame)})
	return true
}

// withdraw removes the receipt, if any, of a publish that has failed.
func (r *receipts) withdraw(publish uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if last := len(r.waiting) - 1; last >= r.first && r.waiting[last].publish == publish {
		r.frames, r.waiting = r.frames[:len(r.frames)-r.waiting[last].size], r.waiting[:last]
	}
}

// expectConsumer sets the receipt that precedes the next consumer's first message, or none. It reports whether the
// previous one is still unsent.
func (r *receipts) expectConsumer(id []byte) (unsent bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	unsent, r.subscribing = r.subscribing != nil, id
	return unsent
}

// appendDue appends the receipts that wait for nothing. consumer means that a consumer has just started.
func (r *receipts) appendDue(b []byte, v version, consumer bool) []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	if consumer && r.subscribing != nil {
		r.addLocked(v, r.subscribing, 0)
		r.subscribing = nil
	}
	return r.release(b)
}

// release moves the receipts that are due to b. REQUIRES mu.
func (r *receipts) release(b []byte) []byte {
	from := r.head
	for ; !r.refused && r.first < len(r.waiting) && r.waiting[r.first].publish <= r.confirmed; r.first++ {
		r.head += r.waiting[r.first].size
	}
	b = append(b, r.frames[from:r.head]...)
	if r.first > 0 && r.head >= len(r.frames)/2 {
		r.frames, r.waiting = slices.Delete(r.frames, 0, r.head), slices.Delete(r.waiting, 0, r.first)
		if r.head, r.first = 0, 0; len(r.frames) == 0 && cap(r.frames) > keptReceipts {
			r.frames, r.waiting = nil, nil
		}
	}
	return b
}

// confirm appends the receipts that an outcome releases. If a message with a receipt was nacked, it also returns
// that receipt's header line. done is the function of whenDone, once its time has come.
func (r *receipts) confirm(b []byte, c protocol.Confirm) (out, refused []byte, done func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c.First != r.confirmed+1 {
		i, _ := slices.BinarySearchFunc(r.early, c, func(x, y protocol.Confirm) int { return cmp.Compare(x.First, y.First) })
		r.early = slices.Insert(r.early, i, c)
		return b, nil, nil
	}
	for !r.refused {
		if b = r.release(b); c.Nack && r.first < len(r.waiting) && r.waiting[r.first].publish <= c.Last {
			r.refused = true
			frame := r.frames[r.head:][:r.waiting[r.first].size]
			return b, slices.Clone(frame[len(receiptCommand) : len(frame)-len("\n"+frameEnd)]), nil
		}
		r.confirmed = c.Last
		if b = r.release(b); len(r.early) == 0 || r.early[0].First != r.confirmed+1 {
			break
		}
		c, r.early = r.early[0], r.early[1:]
	}
	if r.idle(r.doneAfter) {
		done, r.done = r.done, nil
	}
	return b, nil, done
}

// idle reports whether no receipt waits, and the first n publishes have an outcome. REQUIRES mu.
func (r *receipts) idle(n uint64) bool { return r.first == len(r.waiting) && r.confirmed >= n }

// whenDone makes confirm return f once no receipt waits and the first n publishes have an outcome. It returns false
// if that is so already.
func (r *receipts) whenDone(n uint64, f func()) (later bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.idle(n) {
		return false
	}
	r.done, r.doneAfter = f, n
	return true
}
