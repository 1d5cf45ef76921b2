package exitcode

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"syscall"
	"testing"

	"amqpd/internal/broker"
	"amqpd/internal/cluster"
)

func TestOf(t *testing.T) {
	cause := errors.New("cause")
	for _, row := range []struct {
		name string
		err  error
		want int
	}{
		{"unclassified", cause, 2},
		{"address in use", syscall.EADDRINUSE, 2},
		{"failure", AsFailure(cause), 1},
		{"failure with any cause", AsFailure(AsUsage(fs.ErrPermission)), 1},
		{"usage", AsUsage(cause), 78},
		{"definitions", &broker.DefinitionsError{Err: cause}, 78},
		{"member started alone", broker.ErrMember, 78},
		{"cluster has grown", cluster.ErrGrown, 78},
		{"no permission", syscall.EACCES, 78},
		{"not a directory", syscall.ENOTDIR, 78},
	} {
		if got := Of(fmt.Errorf("start: %w", row.err)); got != row.want {
			t.Errorf("%s: got %d, want %d", row.name, got, row.want)
		}
	}
}

func TestMarks_KeepTheCause(t *testing.T) {
	for _, err := range []error{AsFailure(io.EOF), AsUsage(io.EOF)} {
		if !errors.Is(err, io.EOF) || err.Error() != "EOF" {
			t.Errorf("%T hides its cause: %v", err, err)
		}
	}
}
