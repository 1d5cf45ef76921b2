package xdeath

import (
	"errors"
	"slices"

	"amqpd/amqp"
)

// ErrNone is returned by Revive if x-death does not identify a source queue and routing key.
var ErrNone = errors.New("its x-death header does not name a source queue")

// Redriven is the header to which Revive moves the old x-death.
const Redriven = "x-redriven"

// Revive returns the event in which a queue gave a message up, and the message's content header without x-death,
// x-first-death-* and x-last-death-*. This resets retry counts and cycle detection. The old x-death is
// kept in the Redriven header.
func Revive(header []byte) (origin Death, revived []byte, err error) {
	headers, _, err := parse(header)
	if err != nil {
		return origin, nil, err
	}
	was, _ := headers.Get("x-death")
	ds := Read(was)
	if len(ds) == 0 {
		return origin, nil, ErrNone
	}
	entry := ds.givingUp()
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
func Cause(headers []byte) (reason, queue string) {
	v, _ := amqp.Lookup(headers, "x-death")
	ds := Read(v.Value())
	if len(ds) == 0 {
		return "", ""
	}
	entry := ds.givingUp()
	return text(entry, "reason"), text(entry, "queue")
}

// givingUp returns the entry of the queue that gave the message up. That is the first queue which dead-lettered the message,
// because the later ones are dead-letter queues that pass it on. Delay queues are the exception. They let their messages
// expire, so an expiry counts only if there is no other reason, and then the newest counts. If a consumer fails on the message
// right after a delay, that consumer's queue is a further attempt, and takes the place of the earlier queue.
// REQUIRES: ds is not empty.
func (ds Deaths) givingUp() amqp.Table {
	chosen, isFound, wasDelayed := ds[0], false, false
	for _, entry := range slices.Backward(ds) { // the oldest comes first
		reason := text(entry, "reason")
		isFurtherAttempt := wasDelayed && (reason == "rejected" || reason == "delivery_limit")
		wasDelayed = reason == "expired"
		if isFurtherAttempt || (!isFound && !wasDelayed) {
			chosen, isFound = entry, true
		}
	}
	return chosen
}
