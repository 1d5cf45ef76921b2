package disk

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"
)

// ErrUnreadable is wrapped by the error of a read or open that says nothing about the data: the device does not
// answer, or the process is short of descriptors or memory. The caller must keep the data and try again later.
var ErrUnreadable = errors.New("cannot be read now")

// Unreadable classifies the error of a read or open. The end of a file and a missing file are facts about the data,
// and are returned as they are, like nil. Every other error is wrapped in ErrUnreadable.
func Unreadable(err error) error {
	if err == nil || errors.Is(err, io.EOF) || errors.Is(err, fs.ErrNotExist) || errors.Is(err, ErrUnreadable) {
		return err
	}
	return fmt.Errorf("%w: %w", ErrUnreadable, err)
}

// Open is fsys.Open with its error classified by Unreadable.
func Open(fsys FS, name string) (File, error) {
	f, err := fsys.Open(name)
	return f, Unreadable(err)
}

// RetryTimeout is how long Retry keeps trying.
const RetryTimeout = 10 * time.Second

// Retry calls read until its error is not ErrUnreadable, for up to RetryTimeout, and returns the last error. It is for
// callers that cannot go on without the data, such as a start. It does not wait for permissions to change.
func Retry(read func() error) error {
	return RetryWhile(func(waited time.Duration, err error) bool {
		return waited < RetryTimeout && !errors.Is(err, fs.ErrPermission)
	}, read)
}

// RetryWhile is Retry for as long as keepTrying returns true, given the sum of the pauses and the last error.
func RetryWhile(keepTrying func(time.Duration, error) bool, read func() error) error {
	for waited := time.Duration(0); ; {
		err := read()
		if !errors.Is(err, ErrUnreadable) || errors.Is(err, fs.ErrClosed) || !keepTrying(waited, err) {
			return err
		}
		pause := RetryPause(waited)
		time.Sleep(pause)
		waited += pause
	}
}

// RetryPause returns the pause before the next attempt at a read that has been failing for the given time.
func RetryPause(failing time.Duration) time.Duration {
	return min(max(failing/2, 10*time.Millisecond), time.Second)
}
