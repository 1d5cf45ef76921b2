package cluster

import (
	"errors"

	"amqpd/internal/plumbing/rollback"
)

// Errors from Registered, Propose, Barrier and Dial wrap one of these.
var (
	// ErrNoLeader means that no majority of the voters was reachable in time. Nothing was proposed.
	ErrNoLeader = errors.New("no majority of the cluster can be reached")
	// ErrUnknown means that the deadline passed after the entry was sent. The entry may have been
	// applied, may be applied shortly, or may never be.
	ErrUnknown = errors.New("it is not known whether the cluster applied the change")
	// ErrTooLarge means that the entry is larger than MaxEntry.
	ErrTooLarge = errors.New("too large for the Raft log")
	// ErrNoMember means that the cluster has no member with the given ID.
	ErrNoMember = errors.New("no such member")
	// ErrAway means that the node is down or unreachable.
	ErrAway = errors.New("the node cannot be reached")
	// ErrLate means that the node did not become a member in time.
	ErrLate = errors.New("and the wait has timed out")
	// ErrClosed means that the node has been closed.
	ErrClosed = errors.New("the node is closed")
	// ErrLaterRelease means that the Raft log or a snapshot has something that only a later release can decode.
	ErrLaterRelease = rollback.ErrLaterRelease
)

// MaxEntry is the maximum size of an entry in bytes.
const MaxEntry = 4 << 20
