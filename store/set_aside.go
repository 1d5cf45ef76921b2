package store

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strings"
	"time"

	"amqpd/internal/plumbing/disk"
)

// Setting data aside
//
// What the store gives up goes to DamagedDir, where only an operator deletes it. A corrupt message is copied there when
// it is found. If the damage has no clear bounds or cannot be copied, the whole segment is kept: it serves its other
// messages as usual, and is then moved there instead of being recycled. An empty file in DamagedDir carries that
// decision across restarts.

// DamagedDir is the subdirectory of the data directory for the data that a node or repairDir has given up.
const DamagedDir = "damaged"

const (
	keepSuffix = ".keep"
	// savedMax is the number of corrupt messages of one segment that are copied. With more, the segment is kept.
	savedMax = 16
)

// asideDir is the folder in DamagedDir for one process. It is created when it is first needed.
type asideDir struct {
	fs         disk.FS
	data, path string // the data directory, and the folder
}

func newAsideDir(o Options) asideDir {
	return asideDir{o.FS, o.Dir, filepath.Join(o.Dir, DamagedDir, time.Now().UTC().Format("20060102T150405Z"))}
}

// place returns an unused path for a file whose name is relative to the data directory.
func (a asideDir) place(file string) (string, error) {
	if err := a.fs.MkdirAll(a.path); err != nil {
		return "", err
	}
	for path := filepath.Join(a.path, strings.ReplaceAll(file, "/", "-")); ; path += "+" {
		f, err := disk.Open(a.fs, path)
		if err != nil {
			return path, ignoreMissing(err)
		}
		_ = f.Close() // nothing was written
	}
}

// move moves a file of the data directory into the folder, and returns its new path.
func (a asideDir) move(file string) (string, error) {
	to, err := a.place(file)
	if err != nil {
		return "", err
	}
	from := filepath.Join(a.data, filepath.FromSlash(file))
	if err := a.fs.Rename(from, to); err != nil {
		return "", err
	}
	return to, errors.Join(a.fs.SyncDir(a.path), a.fs.SyncDir(filepath.Dir(from)))
}

// save stores a copy of p, which was at offset from of a file, and returns its path.
func (a asideDir) save(file string, from int64, p []byte) (string, error) {
	to, err := a.place(fmt.Sprintf("%s-%d-%d", file, from, from+int64(len(p))))
	if err != nil {
		return "", err
	}
	return to, writeFile(a.fs, to, bytes.NewReader(p))
}

// writeFile atomically and durably creates or replaces a file.
func writeFile(fsys disk.FS, path string, content io.Reader) error {
	err := replaceFile(fsys, path, func(f disk.File) error {
		if _, err := io.CopyBuffer(io.NewOffsetWriter(f, 0), content, make([]byte, blockBuffer)); err != nil {
			return err
		}
		return f.Sync()
	})
	if err != nil {
		return err
	}
	return fsys.SyncDir(filepath.Dir(path))
}

// setAside moves a file of the log to DamagedDir, if it exists.
func (s *Store) setAside(name string) error {
	to, err := s.aside.move(inLog(name))
	if err == nil {
		s.logger.Warn("a file of the message store was set aside", "file", inLog(name), "to", to)
	}
	return ignoreMissing(err)
}

// saveCorrupt sets aside the corrupt record at off of g. p has the file's bytes from there on.
func (s *Store) saveCorrupt(g *segment, off uint32, p []byte) {
	if s.o.rebuild {
		return // repairDir has saved it
	}
	_, _, n, err := parseRecordHeader(p, g.id, len(p)-recordHeaderSize)
	if err != nil || g.bad.Any() || g.saved.Add(1) > savedMax {
		s.keepSegment(g.id)
		return
	}
	if _, err := s.aside.save(inLog(segmentName(g.id)), int64(off), p[:recordHeaderSize+n]); err != nil {
		s.keepSegment(g.id)
	}
}

func (s *Store) keepMarker(id uint32) string {
	return filepath.Join(s.o.Dir, DamagedDir, segmentName(id)+keepSuffix)
}

// keepSegment makes retire set a segment's file aside.
func (s *Store) keepSegment(id uint32) {
	_, known := s.kept.Swap(id, true)
	if known || s.checking {
		return
	}
	err := s.o.FS.MkdirAll(filepath.Dir(s.keepMarker(id)))
	if err == nil {
		err = writeFile(s.o.FS, s.keepMarker(id), bytes.NewReader(nil))
	}
	if err != nil {
		s.logger.Warn("a damaged segment will not be set aside if the node restarts first", "segment", id, "err", err)
	}
}

// keepMessages keeps the segments that have the given messages now.
func (s *Store) keepMessages(ps []Pos) {
	for _, p := range ps {
		now, _ := s.segmentOf(p).moved.Load().find(p.offset())
		s.keepSegment(cmp.Or(now, p).segment())
	}
}

// findKept loads the decisions of keepSegment in earlier processes.
func (s *Store) findKept() error {
	names, err := s.o.FS.List(filepath.Join(s.o.Dir, DamagedDir))
	for _, name := range names {
		if id, ok := parseSegmentName(strings.TrimSuffix(name, keepSuffix)); ok {
			s.kept.Store(id, true)
		}
	}
	if errors.Is(err, fs.ErrPermission) { // a repair by root has created it, so it has no markers
		return nil
	}
	return ignoreMissing(disk.Unreadable(err))
}

// retire disposes of the file of a segment whose messages are not needed any more.
func (s *Store) retire(g *segment) error {
	_, keep := s.kept.LoadAndDelete(g.id)
	if !keep {
		s.stats.reclaimed.Add(uint64(g.size))
		return s.files.recycle(g, uint32(s.o.SegmentSize))
	}
	defer s.files.reopen(g)
	if err := s.setAside(segmentName(g.id)); err != nil {
		s.logger.Warn("a damaged segment cannot be set aside, and stays in place", "segment", g.id, "err", err)
		return nil
	}
	return ignoreMissing(s.o.FS.Remove(s.keepMarker(g.id)))
}

// EachSetAside calls f with the path and size of each file that was set aside in a data directory: by the store or
// repairDir, with a stream's replica, or with a Raft log.
func EachSetAside(dir fs.FS, f func(file string, bytes int64) error) (err error) {
	visit := func(file string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return ignoreMissing(err)
		}
		info, err := entry.Info()
		if err != nil {
			return ignoreMissing(err)
		}
		return f(file, info.Size())
	}
	for _, pattern := range []string{DamagedDir, StreamsDir + "/*.aside", "consensus/*.damaged"} {
		found, _ := fs.Glob(dir, pattern) // the patterns are valid
		for _, top := range found {
			err = errors.Join(err, fs.WalkDir(dir, top, visit))
		}
	}
	return err
}
