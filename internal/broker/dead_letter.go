package broker

import (
	"sync/atomic"

	"amqpd/internal/broker/queues/handling"
	"amqpd/internal/broker/timer"
	"amqpd/internal/policy"
	"amqpd/queue"
	"amqpd/store"
)

// A message that expires, is pushed out, is refused or is rejected becomes a dead letter. It stays an entry of its source
// queue, on all replicas, until its target queues have stored or refused it. So a crash may duplicate it, but cannot lose it.
//
//	state     where                          next                                     after a restart or failover
//	ready     the queue, or a consumer       owed, in steps that read no message      ready
//	owed      a list in queue/letters.go     sending, a window at a time, in order    owed, by its note in the log
//	sending   the batch of the sender        settled, or parked                       owed
//	parked    a retryList                    settled, after another attempt           owed
//
// Any goroutine that operates on the queue may make messages owed. Only the queue's one sender takes them further
// (dead_letter_sender.go). It routes each with the bindings of that moment (dead_letter_publish.go), and parks what a target
// cannot take yet (dead_letter_retry.go). A request whose answer says that messages have left the queue waits for the sender
// (dead_letter_wait.go). A queue that ends first is retired until its last dead letter is settled (queue_end.go).
// The senders of all queues share the workers and one budget of bytes (dead_letter_share.go).
//
// A note needs no sync of its own. If a failure loses a note, the deadline or limit applies again, and a rejected message is
// delivered again. A commit and a retirement wait until the notes are safe.
//
// The exchange is not logged. A dead letter goes to the exchange that its queue had when it became owed under this leader.
// If the queue had none, the dead letter stays owed until the queue gets one.

// letterState is what the leader of a queue knows of its dead letters, beyond their entries. The queue's mu guards all fields
// but the atomic ones.
type letterState struct {
	target    deadLetterTarget      // the queue's current settings
	former    *formerTarget         // the settings of the oldest owed ones, or nil if those use target
	retries   map[uint64]*retryList // the parked ones, by the ID of their target queue
	unnotedTo uint64                // entries below it may have become dead letters without a note

	sender       *batch              // the batch that is sending, or nil
	task         *timer.Task[*batch] // the queue's work for the workers; nil while there is nothing to send
	scheduled    bool                // the task is waiting for a worker
	line         uint8               // where the task waits; see letterLine
	reconfigured bool                // a change of settings has caused dead letters since there was last nothing to send
	debt         int                 // dead letters that clients have left to the workers; see keepPace

	waiters  int32         // requests in awaitRouted, which count as users of the queue
	stalled  uint8         // seconds that requests have waited since a dead letter was last routed
	progress chan struct{} // closed after the sender's next step; nil if nobody waits
	storedAt store.LSN     // the local targets' copies of persistent dead letters are before this position

	counts       [queue.Reasons]uint64  // of those that had an exchange, by reason
	unroutable   atomic.Uint64          // those for which the exchange had no queue
	unmatchedKey atomic.Pointer[string] // the routing key of the last at-least-once dead letter that found no queue
	metQuota     atomic.Bool            // one has been parked because of max-stored-bytes
}

// deadLetterTarget holds a queue's dead-letter settings.
type deadLetterTarget struct {
	on          bool
	atLeastOnce bool // keep a message until all target queues have accepted it
	exchange    string
	key         string
	hasKey      bool
	headers     *handling.Rules // of the queue, or nil
}

// newDeadLetterTarget extracts the dead-letter settings. It ignores a routing key that is too long,
// which earlier releases accepted.
func newDeadLetterTarget(s policy.Settings) deadLetterTarget {
	return deadLetterTarget{
		on: s.DeadLetter, exchange: s.DeadLetterExchange, key: s.DeadLetterKey,
		hasKey:      s.HasDeadLetterKey && len(s.DeadLetterKey) <= policy.MaxName,
		atLeastOnce: s.AtLeastOnce(), headers: handling.NewRules(&s),
	}
}

// formerTarget holds the settings under which some dead letters became owed, before their queue was configured again.
type formerTarget struct {
	deadLetterTarget
	letters int           // that are still owed
	next    *formerTarget // of those that became owed later, or nil
}

// keepTarget records the current settings for the owed dead letters that have none yet. REQUIRES mu.
func (q *localQueue) keepTarget() {
	owed, _ := q.core.Owed()
	link := &q.letters.former
	for ; *link != nil; link = &(*link).next {
		owed -= (*link).letters
	}
	if owed > 0 && q.letters.target.on {
		*link = &formerTarget{deadLetterTarget: q.letters.target, letters: owed}
	}
}

// nextTarget returns the settings of the oldest owed dead letter.
func (s *letterState) nextTarget() deadLetterTarget {
	if s.former != nil {
		return s.former.deadLetterTarget
	}
	return s.target
}

// noteDeaths counts and logs the messages that have become owed in this step, and finds them a sender. REQUIRES q.mu.
func (t *batch) noteDeaths(q *localQueue) {
	if q.delays == nil {
		t.b.stats.kinds.noteDeadLetters(q, &t.fx.Died)
	}
	// On a full disk, notes could use up the room for the settlements that free space. Only a commit promises them.
	hasRoom := t.checked || !t.b.store.Full()
	if hasRoom {
		q.core.NoteLetters(t.now, &t.fx)
	} else {
		q.letters.unnotedTo = q.core.OwedBefore()
	}
	if !t.takeDuty(q) {
		q.wakeSender()
	}
}

// hasLetters reports whether the queue has dead letters in any state, or unfinished work that may cause some. REQUIRES mu.
func (q *localQueue) hasLetters() bool { return !q.gone && (q.core.Letters() > 0 || q.core.Owes()) }

// lettersWithoutExchange returns the number of dead letters that wait for the queue to get an exchange. REQUIRES mu.
func (q *localQueue) lettersWithoutExchange() int {
	if q.letters.nextTarget().on {
		return 0
	}
	owed, _ := q.core.Owed()
	return owed
}

// listDue makes all messages owed that are due at the time now. REQUIRES mu, which it releases between steps and takes
// again for u, so the queue may be gone afterwards.
func (q *localQueue) listDue(u use, now int64) {
	first := true
	q.stepWhile(u, func(core *queue.Queue) bool {
		waitsForDisk := core.Stalled() && !core.Unfinished() && !first // what is left is being read for a consumer or a timer
		first = false
		return !core.Suspended() && !waitsForDisk && core.HasDue(now)
	})
}
