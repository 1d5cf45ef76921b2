package broker

import (
	"math/bits"

	"amqpd/internal/plumbing/budget"
)

// The senders of all queues share the node's workers and its memory. This file keeps one queue's dead letters from waiting
// for the backlogs of other queues, and keeps the senders together within the memory limit.
//
// A queue waits for a worker in a line of timer.Pool, and no line waits for another line. So a queue shares its line only with
// queues that are in the same situation. Within a line, every second turn goes to the queue whose dead letters began last.
// A retry therefore also passes a crowd of backlogs that have its own size.

// letterWorkers is the number of queues whose dead letters are sent in the background at the same time. A line that would
// have no worker gets one more.
const letterWorkers = 4

// The lines for the workers. The last two kinds have a line for each size class.
const (
	reconfiguredLine = 0                      // a new policy or argument has caused the dead letters
	dueLines         = 1                      // any other cause
	awaitedLines     = dueLines + sizeClasses // a request or a client's reader waits, whatever the cause
)

const (
	// sizeClasses is the number of classes for the size of a backlog. Each class ends at four times the size of the class before,
	// and the last class begins at 8,192 dead letters.
	sizeClasses = 8
	// bytesPerLetter is the number of body bytes that count as one more dead letter in the size of a backlog.
	bytesPerLetter = 2 << 10
)

// letterLine returns the line in which the queue should wait for a worker. REQUIRES mu, and that the queue is not gone.
func (q *localQueue) letterLine() uint8 {
	letters, bytes := q.core.AllLetters()
	size := uint64(letters) + uint64(bytes)/bytesPerLetter
	class := uint8(min(bits.Len64(size)/2, sizeClasses-1))
	switch {
	case q.letters.progress != nil:
		return awaitedLines + class
	case q.letters.reconfigured:
		return reconfiguredLine
	}
	return dueLines + class
}

// A sender holds several copies of each body that it publishes, so the budget for bodies is a small share of the memory limit.
const (
	letterBytes      = 64 << 20
	letterBytesShare = 8
)

// newLetterBudget returns the budget for the bodies that all senders are publishing. Messages that are too large for the
// budget go one at a time, beside the budget, so small dead letters do not wait for them.
func newLetterBudget() *budget.Pool {
	return budget.NewPool(func() int { return budget.Fit(letterBytes, letterBytesShare) })
}

// letterClaim returns the batch's part of the budget.
func (t *batch) letterClaim() *budget.Claim {
	if t.letterBodies == nil {
		t.letterBodies = t.b.letterBudget.NewClaim(nil)
	}
	return t.letterBodies
}

func bodyBytes(letters []deadLetter) (sum int) {
	for i := range letters {
		sum += int(letters[i].Size)
	}
	return sum
}

// awaitLetterBudget waits until the batch's claim covers the bodies of letters. The caller releases the claim after the
// attempt. A client's reader never waits here, because sendDuties has claimed enough. No queue may be locked.
func (t *batch) awaitLetterBudget(letters []deadLetter) {
	if granted := t.letterClaim().Grow(bodyBytes(letters)); granted != nil {
		<-granted
		t.b.throttleMoves() // the copies that the previous sender has stored stay in memory until they are written
		t.tick()
	}
}
