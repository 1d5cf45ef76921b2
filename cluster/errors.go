package cluster

import "errors"

// The errors of Registered, Propose, Barrier and Dial wrap these.
var (
	// ErrNoLeader: no majority of the voters could be reached in time. Nothing was proposed.
	ErrNoLeader = errors.New("no majority of the cluster can be reached")
	// ErrUnknown: the time was over after the entry had been sent. It may have been applied, may
	// be applied within moments, or never.
	ErrUnknown = errors.New("it is not known whether the cluster took the change")
	// ErrTooLarge: the entry has more than MaxEntry bytes.
	ErrTooLarge = errors.New("too large for the cluster's log")
	// ErrNoMember: the cluster has no member with this ID.
	ErrNoMember = errors.New("no such member")
	// ErrAway: the node cannot be reached.
	ErrAway = errors.New("the node cannot be reached")
	// ErrLate: the node has not become a member in time.
	ErrLate = errors.New("and the time for it is over")
	// ErrClosed: the node was closed.
	ErrClosed = errors.New("the node is closed")
)

// MaxEntry is how many bytes an entry may have.
const MaxEntry = 4 << 20
