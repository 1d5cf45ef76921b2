package fate

import "sync/atomic"

// End is the reason for which the broker has deleted a queue by itself. The zero value means that a client asked for it.
type End uint8

// The reasons.
const (
	QueueExpired End = iota + 1
	AutoDeleted
	OwnerClosed
	NoMembers
)

var endNames = [...]string{QueueExpired: "expires", AutoDeleted: "auto_delete", OwnerClosed: "exclusive", NoMembers: "no_members"}

func (e End) String() string { return endNames[e] }

// Ends counts the messages that were deleted with their queues, by End.
type Ends [len(endNames)]atomic.Uint64

// All yields the name and the count of each reason.
func (c *Ends) All(yield func(string, uint64) bool) {
	for e := QueueExpired; int(e) < len(c); e++ {
		if !yield(e.String(), c[e].Load()) {
			return
		}
	}
}
