package operation

import "fmt"

// The exit codes of operations. They come from sysexits.h, as those of RabbitMQ's tools do, and scripts rely on them.
const (
	ExitUsage       = 64 // the command line is wrong
	ExitData        = 65 // the input is damaged, or the target would refuse it
	ExitUnavailable = 69 // a node does not answer. An error that is no Failure has this code too
	ExitTimeout     = 75 // the operation was stopped, and can be repeated
)

// Failure is an error with an exit code.
type Failure struct {
	Code int
	Text string // printed unchanged; it may have several lines
}

// Error returns the text.
func (f *Failure) Error() string { return f.Text }

// Fail returns a Failure.
func Fail(code int, format string, args ...any) error {
	return &Failure{code, "Error:\n" + fmt.Sprintf(format, args...)}
}

// Misused returns the Failure for a command line that cannot work as it is typed.
func Misused(why string) error {
	return &Failure{ExitUsage, "Error (argument validation): " + why}
}
