package peer

import "errors"

// ErrUnavailable means that an operation is not possible now, for example because a node is down.
var ErrUnavailable = errors.New("unavailable")

// Unavailable is an ErrUnavailable with its own text.
type Unavailable string

func (e Unavailable) Error() string { return string(e) }

func (Unavailable) Is(target error) bool { return target == ErrUnavailable }

// ErrBadReply means that another node has broken a service's format.
var ErrBadReply = errors.New("invalid reply from another node")
