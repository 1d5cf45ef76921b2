package cluster

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	iofs "io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/raft"

	"amqpd/internal/plumbing/disk"
)

// snapshots stores snapshots of the machine's state next to the Raft log. It implements
// raft.SnapshotStore. A file holds the state, Raft's metadata as JSON, and a footer:
//
//	0  length   uint32   of the JSON
//	4  checksum uint32   CRC-32C of the state and the JSON
//	8  magic    uint32
//
// A file gets its final name only when it is complete and synced.
type snapshots struct {
	fs     disk.FS
	dir    string
	suffix string // file name suffix

	saved func(*raft.SnapshotMeta) error // if set, it is called when a new one is durable
}

const (
	snapshotMagic  = 0x70616e53 // "Snap"
	snapshotFooter = 12
	snapshotSuffix = ".snapshot"
	unfinished     = ".unfinished"
	// keepSnapshots is the number of snapshots kept: the latest, and the previous one in case the
	// latest is damaged. The log reaches back to the previous one; see shorten.
	keepSnapshots = 2
)

// openSnapshots opens the snapshots in the existing directory dir and removes unfinished ones. A
// damaged snapshot is set aside if the previous snapshot and the log cover it. Otherwise the error is
// errDamaged, because the node has lost state that it acknowledged.
func openSnapshots(fs disk.FS, dir string, log *raftLog) (*snapshots, error) {
	s := &snapshots{fs: fs, dir: dir, suffix: snapshotSuffix}
	names, err := fs.List(dir)
	if err != nil {
		return nil, err
	}
	slices.Sort(names) // name order is index order
	var damaged []string
	var newest, lost uint64 // indexes of the last intact and the last damaged snapshot
	for _, name := range names {
		if strings.HasSuffix(name, unfinished) {
			err = errors.Join(err, fs.Remove(filepath.Join(dir, name)))
		}
		id, ok := strings.CutSuffix(name, snapshotSuffix)
		if !ok {
			continue
		}
		meta, f, failed := s.Open(id)
		switch {
		case failed == nil:
			newest = meta.Index
			err = errors.Join(err, f.Close())
		case errors.Is(failed, errDamaged):
			damaged = append(damaged, s.path(id))
			if _, unnamed := fmt.Sscanf(id, "%x-", &lost); unnamed != nil {
				return nil, failed
			}
		default:
			return nil, failed
		}
	}
	if lost > newest && !log.covers(newest, lost) {
		return nil, fmt.Errorf("%s: %w", damaged[len(damaged)-1], errDamaged)
	}
	for _, path := range damaged {
		err = errors.Join(err, fs.Rename(path, path+DamagedSuffix))
	}
	return s, err
}

// Create implements raft.SnapshotStore.
func (s *snapshots) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration, configurationIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	w := &snapshotWriter{s: s, meta: raft.SnapshotMeta{
		Version: version, ID: fmt.Sprintf("%016x-%x", index, term), Index: index, Term: term,
		Configuration: configuration, ConfigurationIndex: configurationIndex,
	}}
	var err error
	if w.f, err = s.fs.Create(s.path(w.meta.ID) + unfinished); err != nil {
		return nil, err
	}
	w.buf = bufio.NewWriterSize(writerFunc(w.write), 256<<10)
	return w, nil
}

func (s *snapshots) path(id string) string { return filepath.Join(s.dir, id+s.suffix) }

// List implements raft.SnapshotStore. The newest snapshot comes first.
func (s *snapshots) List() ([]*raft.SnapshotMeta, error) {
	names, err := s.fs.List(s.dir)
	if err != nil {
		return nil, err
	}
	var list []*raft.SnapshotMeta
	for _, name := range names {
		id, ok := strings.CutSuffix(name, s.suffix)
		if !ok {
			continue
		}
		meta, f, _, err := s.open(id)
		if errors.Is(err, iofs.ErrNotExist) { // just replaced by a newer snapshot
			continue
		}
		if err != nil {
			return nil, err
		}
		list = append(list, meta)
		f.Close()
	}
	slices.SortFunc(list, func(a, b *raft.SnapshotMeta) int {
		return cmp.Or(cmp.Compare(b.Index, a.Index), cmp.Compare(b.Term, a.Term))
	})
	return list, nil
}

// Open implements raft.SnapshotStore. It verifies the checksum before returning any data, because a
// machine cannot undo a restore.
func (s *snapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, f, sum, err := s.open(id)
	if err != nil {
		return nil, nil, err
	}
	hash := crc32.New(castagnoli)
	size, err := f.Size()
	if err == nil {
		_, err = io.Copy(hash, io.NewSectionReader(strictReader{f}, 0, size-snapshotFooter))
	}
	if err == nil && hash.Sum32() != sum {
		err = fmt.Errorf("snapshot %s: %w", id, errDamaged)
	}
	if err != nil {
		return nil, nil, errors.Join(err, f.Close())
	}
	return meta, snapshotReader{bufio.NewReaderSize(io.NewSectionReader(f, 0, meta.Size), 256<<10), f, meta}, nil
}

// snapshotReader reads the state in a snapshot.
type snapshotReader struct {
	io.Reader
	io.Closer
	meta *raft.SnapshotMeta
}

// open returns a snapshot's metadata, file and expected checksum.
func (s *snapshots) open(id string) (*raft.SnapshotMeta, disk.File, uint32, error) {
	f, err := disk.Open(s.fs, s.path(id))
	if err != nil {
		return nil, nil, 0, err
	}
	meta, sum, err := readFooter(f)
	if err != nil {
		return nil, nil, 0, errors.Join(fmt.Errorf("snapshot %s: %w", id, err), f.Close())
	}
	return meta, f, sum, nil
}

func readFooter(f disk.File) (*raft.SnapshotMeta, uint32, error) {
	size, err := f.Size()
	if err != nil {
		return nil, 0, disk.Unreadable(err)
	}
	if size < snapshotFooter {
		return nil, 0, errDamaged
	}
	var footer [snapshotFooter]byte
	if _, err := (strictReader{f}).ReadAt(footer[:], size-snapshotFooter); err != nil {
		return nil, 0, err
	}
	length := int64(binary.LittleEndian.Uint32(footer[:]))
	if binary.LittleEndian.Uint32(footer[8:]) != snapshotMagic || length > size-snapshotFooter {
		return nil, 0, errDamaged
	}
	text := make([]byte, length)
	if _, err := (strictReader{f}).ReadAt(text, size-snapshotFooter-length); err != nil {
		return nil, 0, err
	}
	meta := &raft.SnapshotMeta{}
	if err := json.Unmarshal(text, meta); err != nil || meta.Size != size-snapshotFooter-length {
		return nil, 0, errors.Join(err, errDamaged)
	}
	return meta, binary.LittleEndian.Uint32(footer[4:]), nil
}

// snapshotWriter is a snapshot that is being written. It implements raft.SnapshotSink.
type snapshotWriter struct {
	s    *snapshots
	meta raft.SnapshotMeta
	f    disk.File
	buf  *bufio.Writer
	end  int64
	sum  uint32
	once sync.Once // runs Close or Cancel, whichever is called first
}

type writerFunc func(p []byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

// write appends bytes to the file.
func (w *snapshotWriter) write(p []byte) (int, error) {
	n, err := w.f.WriteAt(p, w.end)
	w.end += int64(n)
	w.sum = crc32.Update(w.sum, castagnoli, p[:n])
	return n, err
}

// ID implements raft.SnapshotSink.
func (w *snapshotWriter) ID() string { return w.meta.ID }

// Write implements io.Writer.
func (w *snapshotWriter) Write(p []byte) (int, error) {
	n, err := w.buf.Write(p)
	w.meta.Size += int64(n)
	return n, err
}

// Close makes the snapshot durable and removes the older ones that are no longer needed.
func (w *snapshotWriter) Close() error {
	var err error
	w.once.Do(func() {
		if err = w.finish(); err != nil {
			err = errors.Join(err, w.f.Close(), w.s.fs.Remove(w.s.path(w.meta.ID)+unfinished))
			return
		}
		if w.s.saved != nil {
			err = w.s.saved(&w.meta)
		}
		err = errors.Join(err, w.s.removeOld())
	})
	return err
}

func (w *snapshotWriter) finish() error {
	text, err := json.Marshal(w.meta)
	if err != nil {
		return err
	}
	w.buf.Write(text) // buf keeps the error for Flush
	if err := w.buf.Flush(); err != nil {
		return err
	}
	footer := binary.LittleEndian.AppendUint32(nil, uint32(len(text)))
	footer = binary.LittleEndian.AppendUint32(footer, w.sum)
	footer = binary.LittleEndian.AppendUint32(footer, snapshotMagic)
	if _, err := w.write(footer); err != nil {
		return err
	}
	if err := w.f.Sync(); err != nil {
		return err
	}
	path := w.s.path(w.meta.ID)
	if err := w.s.fs.Rename(path+unfinished, path); err != nil {
		return err
	}
	return errors.Join(w.s.fs.SyncDir(w.s.dir), w.f.Close())
}

// Cancel implements raft.SnapshotSink.
func (w *snapshotWriter) Cancel() error {
	var err error
	w.once.Do(func() { err = errors.Join(w.f.Close(), w.s.fs.Remove(w.s.path(w.meta.ID)+unfinished)) })
	return err
}

func (s *snapshots) removeOld() error { return s.keep(keepSnapshots) }

// removeAll removes every snapshot.
func (s *snapshots) removeAll() error { return s.keep(0) }

// keep removes all but the newest n snapshots.
func (s *snapshots) keep(n int) error {
	list, err := s.List()
	for i, meta := range list {
		if i >= n {
			err = errors.Join(err, s.fs.Remove(s.path(meta.ID)))
		}
	}
	return err
}
