package cli

import "time"

// This file decides about the last message that the reader of a pipe has read. That message is acknowledged when the reader
// comes back for the next one (consume_output.go), but there may be no next one, or the broker may send it only after the
// acknowledgement, as in a message group.
//
// The command cannot ask the broker which is the case. A queue that has ready messages and sends none may also have a delivery
// rate, or be reading its disk, or the next delivery may be on its way. So the command holds the last message for lastHold. Only
// when a queue has withheld its ready messages for all that time does the command stop holding, or a group would pass at one
// message a second.

const (
	// nextWait is how long the command waits for the next message before it finds out why none comes.
	nextWait = time.Millisecond
	// lastHold is how long a reader must outlive a message that no other follows, for that message to count as taken.
	lastHold = time.Second
)

// lastMessage is the state of the wait for the message behind the last one.
type lastMessage struct {
	number int64 // output.read when the wait began
	since  time.Time
	due    <-chan time.Time
}

// lastDue says when to call decideLast. It returns nil unless the command is waiting for the next message.
func (k *consumer) lastDue() <-chan time.Time {
	if !k.output.holdsLast() || len(k.inbox.ordered) > 0 {
		return nil
	}
	if k.last.number != k.output.read {
		k.last = lastMessage{number: k.output.read, since: time.Now(), due: time.After(nextWait)}
	}
	return k.last.due
}

// decideLast gets the broker to send the next message, or else lets the last message count as taken.
func (k *consumer) decideLast() error {
	k.last.due = time.After(nextWait)
	switch {
	case k.isStream || k.mayBeStream: // a stream keeps its messages, and its subscription cannot be replaced
		return k.output.releaseLast()
	case k.acked < k.output.taken:
		return k.releaseHeld()
	case k.isSubscriptionFull():
		return k.subscribe(k.nextPrefetch())
	case time.Since(k.last.since) >= lastHold:
		k.awaitsAcks = k.awaitsAcks || k.isWithholding()
		return k.output.releaseLast()
	case k.awaitsAcks && k.isWithholding():
		return k.output.releaseLast()
	}
	k.last.due = time.After(lastHold)
	return nil
}

// isWithholding reports whether the queue has ready messages, of which none has arrived. After a failure it reports false.
func (k *consumer) isWithholding() bool {
	ready, _ := k.session.readyMessages(k.queue)
	return ready > 0 && len(k.inbox.ordered) == 0
}

// finishOutput waits for the reader to read the last message. That message is acknowledged if --count has asked for it, or if
// the reader is still there. Otherwise the reader may have failed at that message, which therefore stays in the queue.
func (k *consumer) finishOutput() error {
	err := k.output.awaitReader()
	switch {
	case err != nil || !k.output.holdsLast():
	case k.hasWrittenCount():
		k.output.taken = k.output.read
	default:
		_ = k.output.releaseLast() // reportRest counts the message that stays
	}
	return err
}
