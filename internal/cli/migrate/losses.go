package migrate

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"amqpd/internal/cli/importer"
	"amqpd/internal/definitions/importplan"
	"amqpd/internal/policy"
	"amqpd/internal/rabbitmq/generation"
)

// This file decides from definitions whether the target keeps a queue's messages as well as the source does, in that queue
// and wherever they may be dead-lettered. It asks neither broker. importplan.Risks judges each queue, and this file checks
// that the target routes the dead letters as the source does.

// redeclare is the advice for a queue or exchange that has the wrong properties on the target.
const redeclare = "delete it there, and pass --overwrite"

// comparison has the inventories of the source and the target.
type comparison struct{ from, to *inventory }

// checkQueue returns why a queue or stream of the target may drop a message that the source's would keep. It leaves out
// the length limits of queues, which the mover observes.
func (c comparison) checkQueue(key queueKey) error { return c.compareQueue(key, false) }

// compareQueue is checkQueue. With getsDeadLetters, the length limits count too, because nothing holds dead letters back
// when the queue is full.
func (c comparison) compareQueue(key queueKey, getsDeadLetters bool) error {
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
	}
	possible := c.to.possibleSettings(key)
	t := importplan.Transition{
		Was:     importplan.Place{Settings: c.from.settings(key), Transient: !from.Durable, AutoDelete: from.AutoDelete},
		Is:      importplan.Place{Transient: !to.Durable, AutoDelete: to.AutoDelete, Exclusive: to.Exclusive},
		Arrives: &importplan.Arrival{Messages: importplan.Unknown, Bytes: importplan.Unknown, Deduplicated: true, DeadLetters: getsDeadLetters},
	}
	for i := range possible {
		t.Is.Settings = &possible[i]
		err := cmp.Or(checkSameFirstHop(t.Was.Settings, t.Is.Settings), c.firstRisk(t))
		if err != nil && len(possible) > 1 {
			return fmt.Errorf("%w (with one of several policies that may apply there; give the right one a higher priority)", err)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// firstRisk returns the first of importplan.Risks that keeps a queue on the source, or nil.
func (c comparison) firstRisk(t importplan.Transition) error {
	was, is := t.Was.Settings, t.Is.Settings
	// Every quorum queue gets this limit on the way to generation 4. warnOfGeneration says so.
	newDefault := was.DeliveryLimit < 0 && is.DeliveryLimit == defaultDeliveryLimit && was.Kind == policy.Quorum &&
		generation.DefaultDeliveryLimit.In(c.to.generation.Number) && !generation.DefaultDeliveryLimit.In(c.from.generation.Number)
	for _, r := range importplan.Risks(t) {
		moverObserves := strings.HasPrefix(r.Key, "max-length") && is.Kind != policy.Stream && !t.Arrives.DeadLetters
		if moverObserves || (r.Key == "delivery-limit" && newDefault) {
			continue
		}
		return explainRisk(r, was, is)
	}
	return nil
}

// explainRisk says how the queue of the target would lose messages, and what to do about it.
func explainRisk(r importplan.Risk, was, is *policy.Settings) error {
	setting := fmt.Sprintf("%s is %d", r.Key, r.Limit)
	if r.Slowed.Key != "" {
		return fmt.Errorf("its messages may expire on the target before they are delivered: %s is %s there, and %s ms", r.Slowed.Key, r.Slowed.Rate, setting)
	}
	switch r.Key {
	case importplan.KeyExclusive:
		return errors.New("it is exclusive to a client of the target, and ends with that connection")
	case importplan.KeyTransient:
		return errors.New("it is not durable on the target, which would lose its messages at a restart; " + redeclare)
	case importplan.KeyAutoDelete:
		return errors.New("it is auto-delete on the target, and would end with its last consumer; " + redeclare)
	case "message-deduplication":
		return errors.New("the target would drop messages as duplicates that the source does not; compare its message-deduplication there")
	case "dead-letter-exchange":
		return lacksDeadLetterExchange(was)
	case "dead-letter-strategy":
		return errors.New("it does not dead-letter at least once on the target; compare its dead-letter-strategy and overflow there")
	case "message-ttl", "expires":
		setting += " ms"
	case "max-age":
		setting = "max-age is lower"
	case "max-length", "max-length-bytes":
		if is.Kind == policy.Stream {
			setting = "max-length-bytes is lower"
		} else if is.Overflow != was.Overflow {
			setting += " and overflow is " + is.Overflow.String()
		}
	}
	return fmt.Errorf("the target would drop its messages sooner than the source: %s there", setting)
}

func lacksDeadLetterExchange(was *policy.Settings) error {
	return fmt.Errorf("it does not have the dead-letter exchange '%s' on the target; compare its arguments and policy there", was.DeadLetterExchange)
}

// checkSameFirstHop fails if a queue of the target sends its dead letters elsewhere than the source's. That need not lose
// messages, but applications would miss them, and follow could not compare the two routes.
func checkSameFirstHop(was, is *policy.Settings) error {
	switch {
	case !was.DeadLetter || !is.DeadLetter:
	case is.DeadLetterExchange != was.DeadLetterExchange:
		return lacksDeadLetterExchange(was)
	case is.HasDeadLetterKey != was.HasDeadLetterKey || is.DeadLetterKey != was.DeadLetterKey:
		return errors.New("it has another dead-letter routing key on the target; compare its arguments and policy there")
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
	if err := r.compareQueue(key, true); err != nil {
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
