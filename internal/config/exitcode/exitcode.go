package exitcode

import (
	"errors"
	"io/fs"
	"strconv"
	"syscall"

	"amqpd/internal/broker"
	"amqpd/internal/cluster"
)

// Exit codes that scripts and supervisors may rely on. packaging/amqpd.service tells systemd which of
// them a restart can fix.
const (
	Failed  = 1  // failed while running: damage found, or an interrupted stop
	Refused = 2  // did not start, maybe temporarily: address or data directory in use
	Panic   = 2  // a bug in amqpd; the Go runtime exits with this code
	Usage   = 78 // fix the command line, a setting, a certificate or the definitions (EX_CONFIG)
)

// Of returns the exit code for a command's error.
func Of(err error) int {
	definitions := (*broker.DefinitionsError)(nil)
	switch {
	case errors.As(err, &failure{}):
		return Failed
	case errors.As(err, &usageError{}), errors.As(err, &definitions):
		return Usage
	case errors.Is(err, broker.ErrMember), errors.Is(err, cluster.ErrGrown):
		return Usage
	case errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.ENOTDIR): // unusable data directory
		return Usage
	}
	return Refused
}

// AsFailure marks an error that occurred after a command had started its work.
func AsFailure(err error) error { return failure{err} }

type failure struct{ error }

// Unwrap returns the cause.
func (f failure) Unwrap() error { return f.error }

// AsUsage marks an error that persists until the command line, a setting or a file named by a
// setting is changed.
func AsUsage(err error) error { return usageError{err} }

type usageError struct{ error }

// Unwrap returns the cause.
func (m usageError) Unwrap() error { return m.error }

// IsUsage reports whether AsUsage has marked an error.
func IsUsage(err error) bool { return errors.As(err, &usageError{}) }

// Printed is the error of a command that has already printed what went wrong. Its value is the exit code.
type Printed int

// Error implements error. The text is never shown.
func (p Printed) Error() string { return "exit code " + strconv.Itoa(int(p)) }
