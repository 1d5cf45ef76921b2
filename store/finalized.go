package store

import "amqpd/internal/rollback"

// Finalized reports whether the directory was created by this version, or Finalize has been called for it. Otherwise it is
// as the previous release, or a node that holds its upgrade, has left it.
func (s *Store) Finalized() bool {
	s.identifying.Lock()
	defer s.identifying.Unlock()
	return s.past == rollback.Release
}

// Finalize durably records that the directory may contain what the previous release would misread. That release ignores the
// record.
func (s *Store) Finalize() error {
	s.identifying.Lock()
	defer s.identifying.Unlock()
	if s.past == rollback.Release {
		return nil
	}
	own, err := readFormat(s.o.FS, s.o.Dir)
	if err != nil {
		return err
	}
	own.past = rollback.Release
	err = writeFormat(s.o.FS, s.o.Dir, own)
	if err == nil {
		s.past = own.past
	}
	return err
}
