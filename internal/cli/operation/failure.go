package operation

import (
	"errors"
	"fmt"
)

// The exit codes of operations. They come from sysexits.h, and scripts rely on them.
const (
	ExitData        = 65 // the input is damaged, or the target would refuse it
	ExitUnavailable = 69 // a node does not answer. An error that is no Failure has this code too
	ExitTimeout     = 75 // the operation was stopped, and can be repeated
	ExitUsage       = 78 // the command line is wrong, as in all other commands
)

// Failure is an error with an exit code.
type Failure struct {
	Code int
	Text string // may have several lines
}

// Error returns the text.
func (f *Failure) Error() string { return f.Text }

// Fail returns a Failure.
func Fail(code int, format string, args ...any) error {
	return &Failure{code, fmt.Sprintf(format, args...)}
}

// Misused returns the Failure for a command line that cannot work as it is typed.
func Misused(why string) error { return &Failure{ExitUsage, why} }

// CodeOf returns the exit code for the error of an operation.
func CodeOf(err error) int {
	var failure *Failure
	if errors.As(err, &failure) {
		return failure.Code
	}
	return ExitUnavailable
}
