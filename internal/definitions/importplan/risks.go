package importplan

import (
	"slices"

	"amqpd/internal/policy"
)

// Transition is a change of the place in which messages are kept. Either a queue or an exchange gets other settings, or messages
// go from one queue to another.
type Transition struct {
	Was, Is Place
	Holds   Contents // what the queue Is holds already
	Arrives *Arrival // the messages that go from Was to Is; nil if both are the same queue or exchange

	// Rerouted means that the change deletes queues, exchanges or bindings. A route can then end although no setting differs.
	Rerouted bool
	// Keys has the routing keys with which further messages can reach the queue Is. nil means any.
	Keys []string
}

// Place is a queue or an exchange, with all that decides how long it keeps a message.
type Place struct {
	Name                             string
	Settings                         *policy.Settings
	Transient, AutoDelete, Exclusive bool
	Delays                           bool    // it is an exchange that keeps messages, and routes them only when they are due
	Routes                           *Routes // of its virtual host. If nil, every exchange is assumed to lead to a queue
}

// Contents is what a queue holds. Each number may be Unknown.
type Contents struct {
	Ready, Unacked int64
	Waiting        int64 // delayed or prepared messages, which count against a length limit
	Letters        int64 // dead letters that have not reached their targets
	Bytes          int64 // of the ready and waiting messages
	UnackedBytes   int64
}

// UnknownContents stands for a queue that may hold anything.
var UnknownContents = Contents{Ready: Unknown, Bytes: Unknown}

// Messages returns the number of messages in any state.
func (c Contents) Messages() int64 { return sum(c.Ready, c.Unacked, c.Waiting, c.Letters) }

// Arrival describes the messages that a queue gets from another. Each number may be Unknown.
type Arrival struct {
	Messages, Bytes int64
	Expiring        bool // some have a TTL of their own
	Deduplicated    bool // they are published anew, so a queue that deduplicates checks them. A transfer or a restore is exempt
	DeadLetters     bool // no sender keeps those that a full queue refuses
}

// Risk is one way in which a change can cost messages. Risks can be compared with ==.
type Risk struct {
	Key      string // the policy key of the setting, or one of the constants below
	Limit    int64  // the new value of a limit, in milliseconds for a time
	When     When
	Messages int64   // how many max-length removes, a rate lets expire, or how many waiting dead letters are discarded; otherwise 0
	Slowed   Slowing // unless this is the zero value, the setting costs messages only because of this rate
	Fate     Fate    // what becomes of the messages that the queue gives up
}

// The keys of risks that are no policy keys.
const (
	KeyWaitingLetters  = "waiting dead letters" // at-least-once dead letters that wait for their targets are discarded
	KeyDeadLetterRoute = "dead-letter route"    // the dead-letter exchange no longer leads to a queue, for some messages or for all
	KeyAlternateRoute  = "alternate route"      // the same for the alternate exchange
	KeyDelayedRoute    = "delayed route"        // the messages that wait in a delayed exchange lose a binding on their way
	KeyTransient       = "transient"
	KeyAutoDelete      = "auto-delete"
	KeyExclusive       = "exclusive"
)

// When says what must happen for a Risk to cost a message.
type When uint8

// The values of When, from the worst to the mildest.
const (
	AtOnce     When = iota // nothing: the change itself removes messages
	Eventually             // time passes, or consumers come and go
	IfGivenUp              // a client rejects a message that the queue holds or gets now, or the message has a TTL that is not known
	Afterwards             // further messages arrive; those that the queue holds now are safe
)

// Risks returns every way in which a change can cost messages that were safe before. It is the only place that has such
// rules: previews, imports, restores, migrations and transfers all put its answer into words.
//
// The ages and delivery counts of the messages are not known, so any lower limit on those counts.
func Risks(c Transition) []Risk {
	j := judge{Transition: c, was: c.Was.Settings, is: c.Is.Settings, affected: c.Holds.Messages()}
	if c.Arrives != nil {
		j.affected = c.Arrives.Messages
	}
	if j.affected > 0 {
		j.queueLength()
		j.streamSize()
		j.lifetimes()
		j.waitingLetters()
	}
	if c.Arrives == nil {
		j.overflow()
		j.alternateExchange()
		j.delayedRoute()
	}
	if c.Arrives == nil || j.affected > 0 {
		j.deadLettering()
	}
	j.rates()
	return j.risks
}

// judge has the state of one call of Risks.
type judge struct {
	Transition
	was, is  *policy.Settings
	affected int64 // the messages that arrive, or else those that the queue holds
	risks    []Risk
}

func (j *judge) add(r Risk) { j.risks = append(j.risks, r) }

// queueLength judges max-length and max-length-bytes. Unacknowledged messages do not count against those limits, but a queue
// applies the limits again when the messages return.
func (j *judge) queueLength() {
	h, arrives := j.Holds, Arrival{}
	if j.Arrives != nil {
		arrives = *j.Arrives
	}
	if j.is.Kind == policy.Stream || (j.is.Overflow != policy.DropHead && !arrives.DeadLetters) {
		return // a full queue refuses further messages, and their sender keeps them
	}
	// Messages that fitted under the same rule before still fit, unless they now share a queue with others.
	isNew := j.was.Kind == policy.Stream || j.was.Overflow != j.is.Overflow || (j.Arrives != nil && h.Messages() > 0)
	length := sum(h.Ready, h.Waiting, arrives.Messages)
	if limit := j.is.MaxLength; limit >= 0 && (isNew || lower(j.was.MaxLength, limit)) {
		excess, now := sum(length, h.Unacked)-limit, int64(0)
		if j.Arrives == nil && length < Unknown { // only ready messages are dropped
			now = max(0, min(h.Ready, length-limit))
		}
		if length >= Unknown {
			excess = Unknown
		}
		j.addExcess(now > 0, Risk{Key: "max-length", Limit: limit, When: AtOnce, Messages: now})
		j.addExcess(excess > now, Risk{Key: "max-length", Limit: limit, When: Eventually, Messages: excess - now})
	}
	bytes := sum(h.Bytes, arrives.Bytes)
	if limit := j.is.MaxBytes; limit >= 0 && (isNew || lower(j.was.MaxBytes, limit)) {
		now := j.Arrives == nil && bytes > limit && bytes < Unknown && h.Ready > 0
		later := sum(bytes, h.UnackedBytes) > limit && (!now || h.Unacked > 0)
		j.addExcess(now, Risk{Key: "max-length-bytes", Limit: limit, When: AtOnce})
		j.addExcess(later, Risk{Key: "max-length-bytes", Limit: limit, When: Eventually})
	}
}

// addExcess adds the risk of a length limit if it applies.
func (j *judge) addExcess(applies bool, r Risk) {
	if applies {
		r.Fate = j.fate(r.Messages)
		j.add(r)
	}
}

// streamOverhead is a generous estimate of the bytes that a stream stores for a message besides its body.
const streamOverhead = 256

// streamSize judges the max-length-bytes of a stream. Retention removes whole segments, so the loss is never certain.
func (j *judge) streamSize() {
	if j.is.Kind != policy.Stream || j.is.MaxBytes < 0 {
		return
	}
	bytes, isNew := j.Holds.Bytes, lower(j.was.MaxBytes, j.is.MaxBytes)
	if a := j.Arrives; a != nil {
		bytes = sum(bytes, a.Bytes, min(a.Messages, Unknown/streamOverhead)*streamOverhead)
		isNew = isNew || j.was.Kind != policy.Stream || j.Holds.Messages() > 0
	}
	if isNew && bytes > j.is.MaxBytes {
		j.add(Risk{Key: "max-length-bytes", Limit: j.is.MaxBytes, When: Eventually})
	}
}

// lifetimes judges all that ends a message, or its whole queue, regardless of the queue's length.
func (j *judge) lifetimes() {
	was, is := j.was, j.is
	add := func(applies bool, key string, limit int64) {
		if !applies {
			return
		}
		r := Risk{Key: key, Limit: limit, When: Eventually}
		if key == "message-ttl" || key == "delivery-limit" { // only these two dead-letter what they remove
			r.Fate = j.fate(j.affected)
		}
		j.add(r)
	}
	add(lower(was.MaxAge, is.MaxAge), "max-age", is.MaxAge)
	// A message gets its expiry when it enters a queue, so a new TTL spares the messages that are there.
	add(j.Arrives != nil && lower(was.MessageTTL, is.MessageTTL), "message-ttl", is.MessageTTL)
	add(lower(was.Expires, is.Expires), "expires", is.Expires)
	add(lower(was.DeliveryLimit, is.DeliveryLimit), "delivery-limit", is.DeliveryLimit)
	add(j.Is.Exclusive && !j.Was.Exclusive, KeyExclusive, 0)
	add(j.Is.Transient && !j.Was.Transient && !j.Is.Exclusive, KeyTransient, 0)
	add(j.Is.AutoDelete && !j.Was.AutoDelete && !j.Is.Exclusive, KeyAutoDelete, 0)
	deduplicatesAnew := is.Deduplicate && (!was.Deduplicate || is.DeduplicateBy != was.DeduplicateBy)
	add(j.Arrives != nil && j.Arrives.Deduplicated && deduplicatesAnew, "message-deduplication", 0)
}

// waitingLetters judges the dead letters that a queue keeps until their targets take them. Without at-least-once, each
// gets one more attempt at most.
func (j *judge) waitingLetters() {
	if j.Arrives != nil || j.Holds.Letters == 0 || !j.was.AtLeastOnce() || j.is.AtLeastOnce() {
		return
	}
	r := Risk{Key: KeyWaitingLetters, When: Eventually, Messages: j.Holds.Letters, Fate: j.fate(j.Holds.Letters)}
	if r.Fate.Drops() {
		r.When = AtOnce
	}
	j.add(r)
}

// overflow judges a limited queue that used to refuse new messages when full, and will give up old ones instead.
func (j *judge) overflow() {
	if hasLengthLimit(j.was) && j.was.Overflow != policy.DropHead && hasLengthLimit(j.is) && j.is.Overflow == policy.DropHead {
		j.add(Risk{Key: "overflow", When: Afterwards, Fate: j.fate(0)})
	}
}

// deadLettering judges the loss or the weakening of a queue's safety net.
func (j *judge) deadLettering() {
	was, is := j.was, j.is
	if !was.DeadLetter {
		return
	}
	when := IfGivenUp
	switch {
	case j.affected == 0:
		when = Afterwards
	case is.MessageTTL >= 0 || (j.Arrives != nil && j.Arrives.Expiring && is.Kind != policy.Stream):
		when = Eventually
	}
	if !is.DeadLetter {
		j.add(Risk{Key: "dead-letter-exchange", When: when})
		return
	}
	if was.AtLeastOnce() && !is.AtLeastOnce() {
		j.add(Risk{Key: "dead-letter-strategy", When: when})
	}
	if j.Arrives == nil && !j.Rerouted && deadLetterHop(was) == deadLetterHop(is) {
		return
	}
	after := j.Is.Routes.reach(deadLetterHop(is), j.Is.Name)
	if after == DeadLettered {
		return
	}
	before := j.Was.Routes.reach(deadLetterHop(was), j.Was.Name)
	if after.isWorseThan(before) || (before == SomeKeys && j.losesDeadLetterKey()) {
		j.add(Risk{Key: KeyDeadLetterRoute, When: when, Fate: Fate{Kind: after, Exchange: is.DeadLetterExchange, Kept: is.AtLeastOnce()}})
	}
}

// losesDeadLetterKey reports whether a deletion removes a binding that the messages of a queue may need as dead letters. The
// routing keys of the messages that it holds are not known, so then any binding counts. Many queues can share a dead-letter exchange,
// so for an empty queue only the keys count that can reach it.
func (j *judge) losesDeadLetterKey() bool {
	start := deadLetterHop(j.is)
	if !j.Rerouted || start != deadLetterHop(j.was) {
		return false
	}
	losesBinding := func(h hop) bool { return j.Is.Routes.follow(h).lacksKeyOf(j.Was.Routes.follow(h)) }
	if j.affected > 0 || j.Keys == nil || start.hasKey {
		return losesBinding(start)
	}
	return slices.ContainsFunc(j.Keys, func(key string) bool {
		h := hop{start.exchange, key, true}
		return losesBinding(h) && j.Is.Routes.reach(h, j.Is.Name) != DeadLettered
	})
}

// alternateExchange judges an exchange that will drop the messages that match none of its bindings.
func (j *judge) alternateExchange() {
	was, is := j.was, j.is
	switch {
	case !was.HasAlternate:
	case !is.HasAlternate:
		j.add(Risk{Key: "alternate-exchange", When: Afterwards})
	case was.AlternateExchange != is.AlternateExchange || j.Rerouted:
		after := j.Is.Routes.reach(hop{exchange: is.AlternateExchange}, "")
		if after.isWorseThan(j.Was.Routes.reach(hop{exchange: was.AlternateExchange}, "")) {
			j.add(Risk{Key: KeyAlternateRoute, When: Afterwards, Fate: Fate{Kind: after, Exchange: is.AlternateExchange}})
		}
	}
}

// delayedRoute judges an exchange whose waiting messages were confirmed, but have not been routed yet. Their number and their
// routing keys are not known, so any binding that they lose counts, unless every message still reaches a queue.
func (j *judge) delayedRoute() {
	if !j.Is.Delays {
		return
	}
	start := hop{exchange: j.Is.Name}
	if j.Is.Routes.reach(start, "") == DeadLettered || j.Was.Routes.reach(start, "") == NoQueue {
		return
	}
	remaining := j.Is.Routes.follow(start).bindings
	for b := range j.Was.Routes.follow(start).bindings {
		if !remaining[b] {
			j.add(Risk{Key: KeyDelayedRoute, When: Eventually})
			return
		}
	}
}

func hasLengthLimit(s *policy.Settings) bool {
	return s.Kind != policy.Stream && (s.MaxLength >= 0 || s.MaxBytes >= 0)
}

// lower reports whether a limit is new or has become lower. A negative one is no limit.
func lower(was, is int64) bool { return is >= 0 && (was < 0 || is < was) }

// sum adds numbers that may be Unknown. The result is at most Unknown.
func sum(numbers ...int64) (total int64) {
	for _, n := range numbers {
		total = min(total+min(n, Unknown), Unknown)
	}
	return total
}
