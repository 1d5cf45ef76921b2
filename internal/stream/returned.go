package stream

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"amqpd/internal/plumbing/disk"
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

// reserveDirect ends the last segment behind the direct records with which the tail begins, if its file lacks any of
// them. They keep their positions and offsets, like synced records, and so return with the file. In a cluster they
// may not be committed, and must not become part of a segment.
func (b *rebuild) reserveDirect() error {
	l := b.l
	if !b.direct || !l.set.o.Alone {
		return nil
	}
	tail, err := b.tail()
	end := l.end.at(0)
	for i := 0; i < len(tail) && tail[i].direct && tail[i].front.Position() == end.position; i++ {
		end.pass(tail[i].front)
	}
	if err != nil || end.position == l.end.position {
		return err
	}
	if len(l.segments) > 0 && !b.sealed {
		g := l.last()
		size, err := b.files.size(l.number, g.first)
		if err != nil || size >= g.end.place+end.place {
			return err
		}
		b.must, b.stop = end.position, end.position
		err = b.withFile(g.first, func(f disk.File, size int64) error { return b.scan(f, size, b.stop, false) })
		if err != nil {
			return err
		}
		g.end.place = min(g.end.place, size)
	}
	b.lose("its newest segment lacks records before position %d", end.position)
	b.giveUp(max(l.end.offset, tail[0].front.First()), end.offset)
	l.end.position, l.end.offset, l.end.time = end.position, end.offset, end.time
	b.sealed = true
	return nil
}

// lossSuffix ends the name of the empty file that markLoss creates.
const lossSuffix = ".lost"

// markLoss durably notes that the direct records from a position on are given up, before the store forgets them. If
// their file is put back, nothing else would tell them from the unconfirmed writes that a crash leaves.
func (b *rebuild) markLoss(position uint64) error {
	if b.marked {
		return nil
	}
	b.marked = true
	if hasFile(b.l.last()) { // the mover must not trim it, in case it is put back before the next start
		b.l.last().directEnd = math.MaxInt64
	}
	number := b.l.number
	err := b.files.fs.MkdirAll(b.files.folder(number))
	if err == nil {
		err = copyFile(b.files.fs, b.files.path(number, position, lossSuffix), strings.NewReader(""), 0)
	}
	if err == nil {
		err = b.files.syncNames(number, true)
	}
	if noSpace(err) { // only a running node can free space, and findUnlisted covers most cases
		return nil
	}
	return err
}

// saveRests sets aside what segments that may have been put back have beyond their records. That may be direct records,
// whose positions were given to others while the file was missing.
func (b *rebuild) saveRests() error {
	l := b.l
	if !b.changed && !b.unread && !slices.ContainsFunc(l.segments, func(g *segment) bool { return g.outgrown }) {
		return nil // each file has the size that the summary knows
	}
	marks, err := b.files.numbers(b.files.folder(l.number), func(p uint64) string { return b.files.path(l.number, p, lossSuffix) })
	for i := 0; i < len(l.segments) && err == nil; i++ {
		g := l.segments[i]
		if hasFile(g) && (slices.Contains(b.unlisted, g.first) || len(marks) > 0 && g.first < marks[len(marks)-1]) {
			err = b.withFile(g.first, func(f disk.File, size int64) error { return b.saveRest(g, f, size) })
		}
	}
	return err
}

// saveRest is saveRests for the file of g. The copy begins at the synced end, where the mover is going to write.
func (b *rebuild) saveRest(g *segment, f disk.File, size int64) error {
	used := max(g.end.place, g.directEnd)
	if size <= used {
		return nil
	}
	err := b.setAside(g.first, func(_, to string) error { return copyFile(b.files.fs, to, f, g.end.place) })
	if err == nil {
		_ = errors.Join(f.Truncate(used), f.Sync()) // otherwise the next start makes another copy
	}
	return err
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
