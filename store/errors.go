package store

import (
	"errors"

	"amqpd/internal/plumbing/disk"
)

// Lost reports whether an error from Reader.Read means that the message is permanently lost, because
// it is damaged or was lost to earlier damage. The store has already reported the damage. The owner of
// the entry should settle it and release its reference, as if it had expired. After any other error,
// such as disk.ErrUnreadable, it must keep the message and try again later.
func Lost(err error) bool { return errors.Is(err, ErrCorrupt) || errors.Is(err, ErrGone) }

var (
	// ErrCorrupt is wrapped by errors about data that differs from what was written.
	ErrCorrupt = errors.New("data is damaged")

	// ErrGone is wrapped by the error from reading a message that the store does not have.
	ErrGone = errors.New("message is gone")

	// ErrClosed is returned by operations on a closed store.
	ErrClosed = errors.New("store is closed")

	// errReading is wrapped by disk read errors. Unlike a write error, a read error casts no doubt on
	// the rest of the disk.
	errReading = errors.New("reading")
)

// isReadError reports whether err is a failed read or damaged data.
func isReadError(err error) bool {
	return errors.Is(err, errReading) || errors.Is(err, disk.ErrUnreadable) || errors.Is(err, ErrCorrupt)
}

// retryUnlessShort is disk.Retry for the committer, which any error but a shortage stops. It waits those out by itself.
func retryUnlessShort(read func() error) (err error) {
	_ = disk.Retry(func() error {
		err = read()
		if isShortage(err) {
			return nil
		}
		return err
	})
	return err
}
