package store

import "amqpd/internal/plumbing/rollback"

// Finalized reports whether the directory was created by this version, or Finalize has been called for it. Otherwise it is
// as the previous release, or a node that holds its upgrade, has left it.
func (s *Store) Finalized() bool {
	s.identifying.Lock()
	defer s.identifying.Unlock()
	return s.past == rollback.Release
}

// HasLatestFormat reports whether all earlier releases refuse the directory. For a new directory, that is so only after Finalize.
func (s *Store) HasLatestFormat() bool {
	s.identifying.Lock()
	defer s.identifying.Unlock()
	own, err := readFormat(s.o.FS, s.o.Dir)
	return err == nil && own.format == len(formats)
}

// Finalize durably raises the directory to the latest format, which all earlier releases refuse. Call it before anything is
// written that the previous release would misread. A new directory needs the call too: that directory begins with the last release's
// format, because its node may join a cluster whose upgrade is held.
func (s *Store) Finalize() error {
	s.identifying.Lock()
	defer s.identifying.Unlock()
	own, err := readFormat(s.o.FS, s.o.Dir)
	if err != nil {
		return err
	}
	if own.format == len(formats) && own.past == rollback.Release {
		err = s.o.FS.SyncDir(s.o.Dir) // an earlier process may have been killed before it did
	} else {
		own.format, own.past = len(formats), rollback.Release
		err = writeFormat(s.o.FS, s.o.Dir, own)
	}
	if err == nil {
		s.past = own.past
	}
	return err
}
