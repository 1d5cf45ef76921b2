package meta

import (
	"errors"
	"fmt"
	"slices"
)

// These errors are the reasons for which Apply refuses a command. They are wrapped in an [*Error] that
// names the object, so test for them with errors.Is.
var (
	// ErrNotFound means that the object to remove, or an object that the command refers to, does not
	// exist.
	ErrNotFound = reason("not found")

	// ErrExists means that a queue or exchange with that name already exists. The caller decides
	// whether it is equivalent to the requested one (amqp-behaviour §3.2, §4.2).
	ErrExists = reason("already exists")

	// ErrInUse means that an exchange deleted with if-unused is the source of a binding
	// (amqp-behaviour §3.3).
	ErrInUse = reason("in use")

	// ErrReserved means that the command would bind, replace or delete a built-in object. The default
	// exchange cannot be bound, and predeclared exchanges and protected virtual hosts cannot be deleted.
	ErrReserved = reason("reserved")

	// ErrLimit means that a limit of the virtual host, currently only max-queues, has been reached
	// (amqp-behaviour §4.1).
	ErrLimit = reason("limit reached")

	// ErrInvalid means that the command is invalid in any state, for example because of an unknown
	// destination type or a nested batch.
	ErrInvalid = reason("invalid command")

	// ErrChanged means that the state has changed since the caller validated the command. The caller
	// should validate it again and retry.
	ErrChanged = reason("changed meanwhile")

	// ErrDecode means that the input is not a command or record of a known version. If the record came
	// from a checksummed store, a newer version wrote it.
	ErrDecode = reason("cannot decode")
)

// reasons lists the errors above.
var reasons []error

func reason(text string) error {
	err := errors.New(text)
	reasons = append(reasons, err)
	return err
}

// Reasons lists all of the errors above. A caller that answers clients must handle each of them,
// because the state may change between its own checks and the command.
func Reasons() []error { return slices.Clone(reasons) }

// Error is a refusal together with the object that it concerns.
type Error struct {
	Err   error  // one of this package's sentinel errors
	Kind  string // "vhost", "user", "permission", "topic permission", "exchange", "queue", "binding", "policy", "operator policy", "parameter", "global parameter", "limit"
	Vhost string // "" for objects outside any virtual host
	Name  string
	Why   string // if set, the complete error message
	Limit int64  // the limit that was reached, with ErrLimit
}

// Error returns a message such as "queue 'q1' in vhost '/': not found".
func (e *Error) Error() string {
	if e.Why != "" {
		return e.Why
	}
	return fmt.Sprintf("%s: %v", e.Object(), e.Err)
}

// Object describes the object, for example "queue 'q1' in vhost '/'".
func (e *Error) Object() string {
	if e.Vhost == "" {
		return fmt.Sprintf("%s '%s'", e.Kind, e.Name)
	}
	return resource(e.Kind, e.Vhost, e.Name)
}

// Unwrap returns the sentinel error.
func (e *Error) Unwrap() error { return e.Err }
