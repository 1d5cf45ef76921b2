package migration

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"amqpd/internal/generation"
	"amqpd/internal/importer"
	"amqpd/policy"
)

// This file decides from definitions whether the target keeps a queue's messages as well as the source does, in that queue
// and wherever they may be dead-lettered. It asks neither broker.

// redeclare is the advice for a queue or exchange that has the wrong properties on the target.
const redeclare = "delete it there, and pass --overwrite"

// comparison has the inventories of the source and the target.
type comparison struct{ from, to *inventory }

// isLower compares two limits. A negative one is no limit.
func isLower(limit, other int64) bool { return limit >= 0 && (other < 0 || limit < other) }

// checkQueue returns why a queue or stream of the target may drop a message that the source's would keep. It leaves out
// the length limits of queues, which the mover observes.
func (c comparison) checkQueue(key queueKey) error {
	from, to := c.from.queues[key], c.to.queues[key]
	switch {
	case to == nil && strings.HasPrefix(key.name, "amq."):
		return errors.New("the source has chosen its name, so the target cannot have it; unbind or delete it on the source")
	case to == nil:
		return errors.New("the target has no such queue")
	case to.Type == "stream" && from.Type != "stream":
		return errors.New("it is a stream on the target; " + redeclare)
	case to.Type != "stream" && from.Type == "stream":
		return errors.New("it is not a stream on the target; " + redeclare)
	case to.Exclusive:
		return errors.New("it is exclusive to a client of the target, and ends with that connection")
	case from.Durable && !to.Durable:
		return errors.New("it is not durable on the target, which would lose its messages at a restart; " + redeclare)
	case to.AutoDelete && !from.AutoDelete:
		return errors.New("it is auto-delete on the target, and would end with its last consumer; " + redeclare)
	}
	return c.checkSettings(key, c.compareLifetimes, compareDeadLettering)
}

// checkSettings compares a queue's settings on the source with all that it may have on the target.
func (c comparison) checkSettings(key queueKey, checks ...func(was, is *policy.Settings) error) error {
	was, possible := c.from.settings(key), c.to.possibleSettings(key)
	for i := range possible {
		for _, check := range checks {
			err := check(was, &possible[i])
			if err != nil && len(possible) > 1 {
				return fmt.Errorf("%w (with one of several policies that may apply there; give the right one a higher priority)", err)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func dropsSooner(format string, args ...any) error {
	return fmt.Errorf("the target would drop its messages sooner than the source: %s there", fmt.Sprintf(format, args...))
}

func (c comparison) compareLifetimes(was, is *policy.Settings) error {
	// Every quorum queue gets this limit on the way to generation 4. warnOfGeneration says so.
	newDefault := was.DeliveryLimit < 0 && is.DeliveryLimit == defaultDeliveryLimit && was.Kind == policy.Quorum &&
		generation.DefaultDeliveryLimit.In(c.to.generation.Number) && !generation.DefaultDeliveryLimit.In(c.from.generation.Number)
	switch {
	case isLower(is.MessageTTL, was.MessageTTL):
		return dropsSooner("message-ttl is %d ms", is.MessageTTL)
	case isLower(is.Expires, was.Expires):
		return dropsSooner("expires is %d ms", is.Expires)
	case isLower(is.DeliveryLimit, was.DeliveryLimit) && !newDefault:
		return dropsSooner("delivery-limit is %d", is.DeliveryLimit)
	case isLower(is.MaxAge, was.MaxAge):
		return dropsSooner("max-age is lower")
	case is.Kind == policy.Stream && isLower(is.MaxBytes, was.MaxBytes):
		return dropsSooner("max-length-bytes is lower")
	case is.Deduplicate && (!was.Deduplicate || is.DeduplicateBy != was.DeduplicateBy):
		return errors.New("the target would drop messages as duplicates that the source does not; compare its message-deduplication there")
	}
	return nil
}

func compareDeadLettering(was, is *policy.Settings) error {
	switch {
	case !was.DeadLetter:
	case !is.DeadLetter || is.DeadLetterExchange != was.DeadLetterExchange:
		return fmt.Errorf("it does not have the dead-letter exchange '%s' on the target; compare its arguments and policy there", was.DeadLetterExchange)
	case is.HasDeadLetterKey != was.HasDeadLetterKey || is.DeadLetterKey != was.DeadLetterKey:
		return errors.New("it has another dead-letter routing key on the target; compare its arguments and policy there")
	case was.AtLeastOnce() && !is.AtLeastOnce():
		return errors.New("it does not dead-letter at least once on the target; compare its dead-letter-strategy and overflow there")
	}
	return nil
}

// compareLengths is for a queue that gets dead letters, which nothing holds back when the queue is full.
func compareLengths(was, is *policy.Settings) error {
	switch {
	case isLower(is.MaxLength, was.MaxLength):
		return dropsSooner("max-length is %d", is.MaxLength)
	case isLower(is.MaxBytes, was.MaxBytes):
		return dropsSooner("max-length-bytes is %d", is.MaxBytes)
	case is.Overflow != was.Overflow && (is.MaxLength >= 0 || is.MaxBytes >= 0):
		return dropsSooner("overflow is %s", is.Overflow)
	}
	return nil
}

// hop is an exchange that dead letters reach.
type hop struct {
	exchange queueKey
	key      string
	hasKey   bool // otherwise each message has its own routing key, which may be any
}

// route is where the dead letters of a queue may go on the source, directly or through other queues.
type route struct {
	comparison
	hops   map[hop]bool
	queues map[queueKey]bool
	err    error // the first place at which the target would lose them
}

// firstHop returns where a queue of the source sends its dead letters.
func (c comparison) firstHop(key queueKey) (h hop, exists bool) {
	s := c.from.settings(key)
	return hop{queueKey{key.vhost, s.DeadLetterExchange}, s.DeadLetterKey, s.HasDeadLetterKey}, s.DeadLetter
}

// follow returns the route that begins with a hop.
func (c comparison) follow(h hop) *route {
	r := &route{comparison: c, hops: map[hop]bool{}, queues: map[queueKey]bool{}}
	r.err = r.visitExchange(h)
	return r
}

func (r *route) visitQueue(key queueKey) error {
	q := r.from.queues[key]
	if r.queues[key] || q == nil || q.Exclusive || isCheckpoint(key.name) || importer.IsRetired(key.name) {
		return nil
	}
	r.queues[key] = true
	err := r.checkQueue(key)
	if err == nil {
		err = r.checkSettings(key, compareLengths)
	}
	if err != nil {
		return fmt.Errorf("queue '%s': %w", key.name, err)
	}
	next, exists := r.firstHop(key)
	if !exists {
		return nil
	}
	return r.visitExchange(next)
}

func (r *route) visitExchange(h hop) error {
	if r.hops[h] {
		return nil
	}
	r.hops[h] = true
	if h.exchange.name == "" {
		return r.visitDefaultExchange(h)
	}
	from := r.from.exchange(h.exchange)
	if from == nil { // the source has no route either
		return nil
	}
	err := r.checkExchange(h.exchange)
	if err != nil {
		return fmt.Errorf("exchange '%s': %w", h.exchange.name, err)
	}
	for _, b := range r.from.bindings[h.exchange] {
		if h.hasKey && !r.from.mayMatch(b, from.kind, h.key) {
			continue
		}
		destination := queueKey{h.exchange.vhost, b.destination}
		if b.toExchange {
			err = r.visitExchange(hop{destination, h.key, h.hasKey})
		} else {
			err = r.visitQueue(destination)
		}
		if err != nil {
			return err
		}
		if !r.to.bound[b] {
			return fmt.Errorf("exchange '%s': the target lacks its binding to '%s' with the key '%s'; --overwrite declares it again",
				h.exchange.name, b.destination, b.key)
		}
	}
	alternate := r.from.alternates(h.exchange)[0]
	if !alternate.HasAlternate {
		return nil
	}
	return r.visitExchange(hop{queueKey{h.exchange.vhost, alternate.AlternateExchange}, h.key, h.hasKey})
}

func (r *route) visitDefaultExchange(h hop) (err error) {
	if h.hasKey {
		return r.visitQueue(queueKey{h.exchange.vhost, h.key})
	}
	for _, key := range slices.SortedFunc(maps.Keys(r.from.queues), queueKey.compare) {
		if key.vhost == h.exchange.vhost && !strings.HasPrefix(key.name, "amq.") {
			err = cmp.Or(err, r.visitQueue(key))
		}
	}
	return err
}

// checkExchange returns why an exchange of the target may not route as the source's does, given the same bindings.
func (c comparison) checkExchange(key queueKey) error {
	from, to := c.from.exchange(key), c.to.exchange(key)
	switch {
	case to == nil:
		return errors.New("the target has no such exchange; enable its plugin there, or pass --overwrite if it was deleted")
	case from.kind != to.kind:
		return fmt.Errorf("its type is %s on the target; %s", to.kind, redeclare)
	case from.durable && !to.durable:
		return errors.New("it is not durable on the target; " + redeclare)
	}
	was := c.from.alternates(key)[0]
	for _, is := range c.to.alternates(key) {
		if was.HasAlternate && (!is.HasAlternate || is.AlternateExchange != was.AlternateExchange) {
			return fmt.Errorf("it may lack the alternate exchange '%s' on the target; compare its arguments and policies there", was.AlternateExchange)
		}
	}
	return nil
}
