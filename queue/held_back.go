package queue

import "slices"

// Brake is a setting of the queue itself that keeps its ready messages from being delivered.
type Brake uint8

// The brakes.
const (
	NoBrake   Brake = iota
	RateBrake       // the delivery rate of the whole queue
	KeyBrake        // the limits for each key of a fair queue
)

// Brake returns the setting that keeps the ready messages in the queue at this moment. It returns NoBrake if all consumers are
// busy, because then the messages would wait without that setting too.
func (q *Queue) Brake() Brake {
	var brake Brake
	switch {
	case q.Throttled() && q.Ready() > 0:
		brake = RateBrake
	case q.KeysHeldBack():
		brake = KeyBrake
	default:
		return NoBrake
	}
	hasRoom := func(g *group) bool { return g.line.first != nil }
	if q.Consumers() > 0 && !slices.ContainsFunc(q.rotation.groups, hasRoom) {
		return NoBrake
	}
	return brake
}
