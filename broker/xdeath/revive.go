package xdeath

import (
	"errors"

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

// givingUp returns the entry of the queue that last gave the message up. A delay queue passes its messages on by letting them
// expire, both before a worker's queue and after it in a retry loop. So an expiry counts only if the message has never been
// dead-lettered for another reason, and then the newest expiry counts. REQUIRES: ds is not empty.
func (ds Deaths) givingUp() amqp.Table {
	for _, entry := range ds {
		if text(entry, "reason") != "expired" {
			return entry
		}
	}
	return ds[0]
}
