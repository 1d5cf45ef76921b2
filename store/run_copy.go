package store

import (
	"errors"
	"fmt"
	"io"
	"io/fs"

	"amqpd/internal/plumbing/disk"
)

// Once a segment has been carried, a run is the only record of its entries. So each run has a copy, which is made after
// the checkpoint that lists the run. A missing copy is no damage: a crash, a full disk or an older release leaves none.
// Nor is the copy of another run, whose number an older release has used again.

const copySuffix = ".copy"

func (r *run) copyName() string { return r.name() + copySuffix }

// destroyed reports whether err means that a file is damaged or missing.
func destroyed(err error) bool { return errors.Is(err, ErrCorrupt) || errors.Is(err, fs.ErrNotExist) }

// verifyRun reads both files of r, reports their damage, and returns whether each is intact.
func (s *Store) verifyRun(r *run) (first, second bool, err error) {
	skip := func(runBlock, []byte) error { return nil }
	inFirst, inSecond := s.eachBlockOf(r, r.name(), skip), s.eachBlockOf(r, r.copyName(), skip)
	for _, err := range []error{inFirst, inSecond} {
		if err != nil && !destroyed(err) {
			return false, false, err
		}
	}
	switch {
	case inFirst != nil && inSecond == nil:
		s.damage(Damage{File: inLog(r.name()), What: inFirst.Error() + "; its copy is intact"})
	case inFirst != nil:
		s.damage(Damage{File: inLog(r.name()), What: inFirst.Error() + "; it has no intact copy"})
	}
	if errors.Is(inSecond, ErrCorrupt) && !errors.Is(inSecond, errOtherRun) {
		s.damage(Damage{File: inLog(r.copyName()), What: inSecond.Error()})
	}
	return inFirst == nil, inSecond == nil, nil
}

// restoreRuns replaces each damaged run that has an intact copy. The caller holds mu.
func (k *compactor) restoreRuns() error {
	for _, r := range k.runs {
		first, second, err := k.s.verifyRun(r)
		if err != nil {
			return err
		}
		r.copied = first == second // two damaged files stay as they are
		if first || !second {
			continue
		}
		if err := k.s.o.FS.Rename(k.s.files.path(r.copyName()), k.s.files.path(r.name())); err != nil {
			return err
		}
	}
	return nil
}

// copyRuns makes the missing copies. Those for which there is no space wait for a later call. The caller holds mu.
func (k *compactor) copyRuns() error {
	for _, r := range k.runs {
		if r.copied {
			continue
		}
		err := k.copyRun(r)
		if err != nil && !noSpace(err) {
			return fmt.Errorf("copying index run %d: %w", r.number, err)
		}
		r.copied = err == nil
	}
	return nil
}

func (k *compactor) copyRun(r *run) error {
	f, err := disk.Open(k.s.o.FS, k.s.files.path(r.name()))
	if err != nil {
		return fmt.Errorf("%w: %w", errReading, err)
	}
	defer f.Close()
	if err := writeFile(k.s.o.FS, k.s.files.path(r.copyName()), io.NewSectionReader(disk.Around(f), 0, r.bytes)); err != nil {
		return err
	}
	k.s.stats.indexed.Add(uint64(r.bytes))
	return nil
}
