package stream

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"

	"amqpd/disk"
	"amqpd/store"
)

// This file has the part of recovery that deals with files it did not expect. A segment that was missing or too short
// at an earlier start gives its records back, and what no longer has a place in the stream is set aside.

// findUnlisted notes which of the files are segments that the summary lacks. They have been put back, or were split
// off just before a crash.
func (b *rebuild) findUnlisted(s *summary, firsts []uint64) error {
	for _, first := range firsts {
		_, listed := slices.BinarySearchFunc(s.segments, first, func(g *segment, first uint64) int { return cmp.Compare(g.first, first) })
		if listed {
			continue
		}
		h, _, err := b.head(first)
		if err != nil {
			return err
		}
		if h != nil {
			b.unlisted = append(b.unlisted, first)
		}
	}
	return nil
}

// findEnd extends g over those of its records that lie beyond its recorded size. If it has any, the file was
// put back whole, and counts as unlisted.
func (b *rebuild) findEnd(g *segment) error {
	index := b.files.readIndex(b.l.number, g.first, g.end.place)
	recorded := g.end.place
	err := b.withFile(g.first, func(f disk.File, size int64) error {
		c := cursor{file: f, point: searchIndex(index, g.begin(), g.end, func(point) bool { return true }), limit: g.end}
		defer c.drop()
		c.limit.place = size
		return c.walk(func(at point, front Record) bool {
			if end := at.place + int64(front.size()); end > g.end.place {
				g.end.place, b.changed = end, true
			}
			return true
		})
	})
	if g.end.place > recorded {
		b.unlisted = append(b.unlisted, g.first)
	}
	return err
}

// saveRests sets aside a copy of what the unlisted segments have beyond their records. That may be direct records,
// whose positions were given to others while the file was missing.
func (b *rebuild) saveRests() error {
	for _, g := range b.l.segments {
		if !slices.Contains(b.unlisted, g.first) {
			continue
		}
		if err := b.withFile(g.first, func(f disk.File, size int64) error {
			if size <= g.start+g.bytes {
				return nil
			}
			return b.setAside(g.first, func(_, to string) error { return copyFile(b.files.fs, to, f, g.start+g.bytes) })
		}); err != nil {
			return err
		}
	}
	return nil
}

// copyFile creates a file with what another has from a place on.
func copyFile(fsys disk.FS, name string, from io.ReaderAt, place int64) error {
	f, err := fsys.Create(name)
	if err != nil {
		return err
	}
	return errors.Join(copyRest(io.NewOffsetWriter(f, 0), from, place), f.Sync(), f.Close())
}

// ignore disposes of the files that follow the last segment. They have only records that the store has too, or that
// were cut, unless the store is damaged.
func (b *rebuild) ignore(firsts []uint64) error {
	for i := 0; i < len(firsts) && b.inDoubt; i++ {
		if err := b.setAside(firsts[i], b.files.fs.Rename); err != nil {
			return err
		}
	}
	return b.remove(firsts)
}

// setAside calls save with the path of a segment and one for it among the damaged data.
func (b *rebuild) setAside(first uint64, save func(from, to string) error) error {
	s, from := b.l.set, b.files.path(b.l.number, first, segmentSuffix)
	to, err := s.store.AsidePath(fmt.Sprintf("%s/%d/%s", store.StreamsDir, b.l.number, filepath.Base(from)))
	if err != nil {
		return err
	}
	if err := save(from, to); err != nil {
		return err
	}
	s.log.Error("records that no longer continue their stream were set aside", "file", from, "to", to)
	return s.o.FS.SyncDir(filepath.Dir(to))
}
