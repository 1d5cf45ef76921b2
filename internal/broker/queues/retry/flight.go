package retry

import (
	"slices"

	"amqpd/internal/broker/clients/confirm"
)

// Flight is an internal message that was sent to one queue, and whose acks were late.
type Flight struct {
	Queue uint64
	Acks  *confirm.List
	Msg   int // its index in the batch that sent it
}

// landed reports whether all acks have arrived.
func (f *Flight) landed() bool { return f.Acks.Incomplete() == nil }

// Outcome returns the result of a flight that has landed.
func (f *Flight) Outcome() (accepted, known bool) {
	accepted = !f.Acks.Refused(f.Msg) && f.Acks.Missed(f.Msg) == 0
	return accepted, accepted || !f.Acks.Unknown()
}

// InFlight reports whether one of Flights has not landed.
func InFlight(flights []Flight) bool {
	return slices.ContainsFunc(flights, func(f Flight) bool { return !f.landed() })
}
