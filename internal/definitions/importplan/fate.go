package importplan

import "amqpd/internal/policy"

// Fate says what becomes of the messages that a queue gives up.
type Fate struct {
	Kind     FateKind
	Exchange string // the exchange that is at fault, for the kinds SomeKeys, NoQueue and NoExchange
	Kept     bool   // the queue dead-letters at least once, so it keeps the dead letters that no target takes

	// Target is a queue that gets the dead letters and may not keep them, or "". TargetKey is the Risk.Key of the reason.
	// TargetFull means that the dead letters of this queue alone exceed the target's limit.
	Target, TargetKey string
	TargetFull        bool
}

// FateKind tells how far dead letters get.
type FateKind uint8

// The kinds of fates.
const (
	Dropped      FateKind = iota // the queue has no dead-letter exchange
	DeadLettered                 // they reach another queue
	SomeKeys                     // they reach another queue only if their own routing keys or headers match a binding
	NoQueue                      // the exchange routes them to no other queue
	NoExchange                   // the exchange does not exist
)

// Drops reports whether all the messages are lost.
func (f Fate) Drops() bool { return !f.Kept && f.Kind != DeadLettered && f.Kind != SomeKeys }

// isWorseThan reports whether fewer dead letters reach a queue with k than with other. Neither may be Dropped.
func (k FateKind) isWorseThan(other FateKind) bool { return min(k, NoQueue) > min(other, NoQueue) }

// mostTargets limits how many targets of one queue's dead letters are examined, so that thousands of queues which share a large
// fanout exchange do not make a preview slow.
const mostTargets = 100

// fate returns what becomes of count messages that the queue Is gives up. count is 0 if it is not known.
func (j *judge) fate(count int64) Fate {
	if !j.is.DeadLetter {
		return Fate{}
	}
	routes, first := j.Is.Routes, deadLetterHop(j.is)
	f := Fate{Kind: routes.reach(first, j.Is.Name), Kept: j.is.AtLeastOnce()}
	if f.Kind != DeadLettered {
		f.Exchange = first.exchange
	}
	if routes == nil {
		return f
	}
	targets := routes.follow(first).targets
	for _, t := range targets[:min(len(targets), mostTargets)] {
		if t.queue == j.Is.Name {
			continue
		}
		key, full := targetRisk(routes.topology, t.queue, count, f.Kept)
		if key != "" && (f.Target == "" || (full && !f.TargetFull)) {
			f.Target, f.TargetKey, f.TargetFull = t.queue, key, full
		}
	}
	return f
}

// targetRisk returns the key of a setting by which a queue may lose the dead letters that it gets, or "". Any length limit
// counts, because other queues may send their dead letters at the same time.
func targetRisk(topology Topology, queue string, count int64, kept bool) (key string, full bool) {
	target, holds := topology.Queue(queue)
	unlimited := policy.NewSettings(policy.Classic)
	unlimited.DeliveryLimit = target.Settings.DeliveryLimit // it matters only once a consumer fails on the dead letters
	c := Transition{Was: Place{Settings: &unlimited}, Is: target, Holds: holds, Arrives: &Arrival{Messages: count, DeadLetters: !kept}}
	c.Is.Routes = nil // where the target sends its own dead letters is not followed
	for _, r := range Risks(c) {
		if r.Key == "max-length" && r.Messages < Unknown {
			return r.Key, true
		}
	}
	c.Arrives.Messages, c.Arrives.Bytes = Unknown, Unknown
	if risks := Risks(c); len(risks) > 0 {
		return risks[0].Key, false
	}
	return "", false
}
