package store

import (
	"errors"

	"amqpd/internal/plumbing/disk"
)

// A record may refer to data outside the log, as those of a busy stream do. The committer makes that data durable
// before it writes the record. So the log's order and Durable cover such data too.

// BeforeWrite makes the committer call flush after it has taken records, and before it writes them. flush must make
// the data durable that they refer to. After an error for lack of space or a failed read it is called again;
// any other is fatal.
func (s *Store) BeforeWrite(flush func() error) {
	withReserve := func() error { // the settlements that would free space wait for it
		err := flush()
		for noSpace(err) && s.files.dropReserve() {
			s.compactor.markLow(err)
			err = flush()
		}
		return err
	}
	s.committer.outside.Store(&withReserve)
}

// flushOutside calls the function of BeforeWrite, if there is one.
func (c *committer) flushOutside() error {
	if flush := c.outside.Load(); flush != nil {
		return c.retryWhile(func(err error) bool { return isShortage(err) || errors.Is(err, disk.ErrUnreadable) }, *flush)
	}
	return nil
}

// SyncsAlways reports whether Options.Sync is SyncAlways. In the other modes no commit should wait for a sync.
func (s *Store) SyncsAlways() bool { return s.o.Sync == SyncAlways }

// AsidePath returns an unused path in DamagedDir for a file whose name is relative to the data directory.
func (s *Store) AsidePath(file string) (string, error) { return s.aside.place(file) }
