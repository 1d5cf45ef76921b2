package xdeath

import (
	"errors"
	"slices"

	"amqpd/amqp"
)

// ErrNone is returned by Revive if x-death does not identify a source queue and routing key.
var ErrNone = errors.New("its x-death header does not name a source queue")

// ErrOnlyExpired is returned by Revive if a message has only expired, in several queues that never had a consumer. Any of them may be
// the queue that the message was meant for, or a delay queue before that, or a dead-letter queue after it.
var ErrOnlyExpired = errors.New("it has expired in several queues, of which none has had a consumer, so its origin is not known")

// HadConsumer reports whether the queue with a name has or had a consumer.
type HadConsumer func(queue string) bool

// Redriven is the header to which Revive moves the old x-death.
const Redriven = "x-redriven"

// Revive returns the event in which a queue gave a message up, and the message's content header without x-death,
// x-first-death-* and x-last-death-*. This resets retry counts and cycle detection. The old x-death is
// kept in the Redriven header.
func Revive(header []byte, hadConsumer HadConsumer) (origin Death, revived []byte, err error) {
	headers, _, err := parse(header)
	if err != nil {
		return origin, nil, err
	}
	was, _ := headers.Get("x-death")
	ds := Read(was)
	if len(ds) == 0 {
		return origin, nil, ErrNone
	}
	entry, isKnown := ds.givingUp(hadConsumer)
	if !isKnown {
		return origin, nil, ErrOnlyExpired
	}
	origin = Death{Queue: text(entry, "queue"), Exchange: text(entry, "exchange")}
	keys, _ := entry.Get("routing-keys")
	list, _ := keys.Array()
	if len(list) == 0 || origin.Queue == "" {
		return origin, nil, ErrNone
	}
	origin.Key, _ = list[0].Str()
	headers = headers.Without("x-death").Without("x-first-death-exchange").Without("x-first-death-queue").
		Without("x-first-death-reason").Without("x-last-death-exchange").Without("x-last-death-queue").
		Without("x-last-death-reason").With(Redriven, was)
	revived, err = amqp.Edit{Headers: &headers}.Append(nil, header)
	return origin, revived, err
}

// Cause returns why a message was given up, and by which queue, from its encoded headers. That queue is the one to which a redrive
// returns the message. Both results are empty if the message was never dead-lettered.
func Cause(headers []byte, hadConsumer HadConsumer) (reason, queue string) {
	v, _ := amqp.Lookup(headers, "x-death")
	ds := Read(v.Value())
	if len(ds) == 0 {
		return "", ""
	}
	entry, _ := ds.givingUp(hadConsumer)
	return text(entry, "reason"), text(entry, "queue")
}

// givingUp returns the entry of the queue that gave the message up. That is the first queue which dead-lettered the message,
// because the later ones are dead-letter queues that pass it on. Delay queues are the exception. They let their messages
// expire, so an expiry counts only if there is no other reason. If a consumer fails on the message
// right after a delay, that consumer's queue is a further attempt, and takes the place of the earlier queue.
//
// Several expiries alone do not tell a work queue from a delay queue or a dead-letter queue with a TTL, so the newest queue that has
// had a consumer counts. If there is none, the result is the newest entry, and isKnown is false. REQUIRES: ds is not empty.
func (ds Deaths) givingUp(hadConsumer HadConsumer) (entry amqp.Table, isKnown bool) {
	chosen, isFound, wasDelayed := ds[0], false, false
	for _, entry := range slices.Backward(ds) { // the oldest comes first
		reason := text(entry, "reason")
		isFurtherAttempt := wasDelayed && (reason == "rejected" || reason == "delivery_limit")
		wasDelayed = reason == "expired"
		if isFurtherAttempt || (!isFound && !wasDelayed) {
			chosen, isFound = entry, true
		}
	}
	if isFound || len(ds) == 1 {
		return chosen, true
	}
	for _, entry := range ds {
		if hadConsumer(text(entry, "queue")) {
			return entry, true
		}
	}
	return chosen, false
}
