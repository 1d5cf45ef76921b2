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

	"amqpd/disk"
)

// snapshots keeps pictures of the machine's state beside the log. It implements
// raft.SnapshotStore. A file is the picture, what Raft says of it as JSON, and a footer:
//
//	0  length   uint32   of the JSON
//	4  checksum uint32   CRC-32C of the picture and the JSON
//	8  magic    uint32
//
// It gets its name when it is whole and on the disk.
type snapshots struct {
	fs     disk.FS
	dir    string
	suffix string // of the files' names
}

const (
	snapshotMagic  = 0x70616e53 // "Snap"
	snapshotFooter = 12
	snapshotSuffix = ".snapshot"
	unfinished     = ".unfinished"
	// keepSnapshots is how many there are at most: the last one, and the one before in case that
	// the last is damaged. The log reaches back to that, see shorten.
	keepSnapshots = 2
)

// openSnapshots returns the snapshots in dir, which is there, and removes what was not finished. A
// damaged one is set aside where the one before and the log have all that it had. Else the error is
// errDamaged: this node has answered for what it no longer knows.
func openSnapshots(fs disk.FS, dir string, log *raftLog) (*snapshots, error) {
	s := &snapshots{fs: fs, dir: dir, suffix: snapshotSuffix}
	names, err := fs.List(dir)
	if err != nil {
		return nil, err
	}
	slices.Sort(names) // and so by index
	var damaged []string
	var newest, lost uint64 // indexes of the last whole one, and of the last damaged one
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

// Create is raft.SnapshotStore.Create.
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

// List is raft.SnapshotStore.List: the newest one first.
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
		if errors.Is(err, iofs.ErrNotExist) { // a newer one has just taken its place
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

// Open is raft.SnapshotStore.Open. The checksum is looked at before anything is handed out,
// because a machine cannot take back what it has restored.
func (s *snapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, f, sum, err := s.open(id)
	if err != nil {
		return nil, nil, err
	}
	hash := crc32.New(castagnoli)
	size, err := f.Size()
	if err == nil {
		_, err = io.Copy(hash, io.NewSectionReader(f, 0, size-snapshotFooter))
		err = reading(err)
	}
	if err == nil && hash.Sum32() != sum {
		err = fmt.Errorf("snapshot %s: %w", id, errDamaged)
	}
	if err != nil {
		return nil, nil, errors.Join(err, f.Close())
	}
	return meta, struct {
		io.Reader
		io.Closer
	}{bufio.NewReaderSize(io.NewSectionReader(f, 0, meta.Size), 256<<10), f}, nil
}

// open returns a snapshot's file, and what its end says.
func (s *snapshots) open(id string) (*raft.SnapshotMeta, disk.File, uint32, error) {
	f, err := s.fs.Open(s.path(id))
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
	if err != nil || size < snapshotFooter {
		return nil, 0, errors.Join(err, errDamaged)
	}
	var footer [snapshotFooter]byte
	if _, err := f.ReadAt(footer[:], size-snapshotFooter); err != nil {
		return nil, 0, reading(err)
	}
	length := int64(binary.LittleEndian.Uint32(footer[:]))
	if binary.LittleEndian.Uint32(footer[8:]) != snapshotMagic || length > size-snapshotFooter {
		return nil, 0, errDamaged
	}
	text := make([]byte, length)
	if _, err := f.ReadAt(text, size-snapshotFooter-length); err != nil {
		return nil, 0, reading(err)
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
	once sync.Once // Close or Cancel, whichever comes first
}

type writerFunc func(p []byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

// write puts bytes behind those that are in the file.
func (w *snapshotWriter) write(p []byte) (int, error) {
	n, err := w.f.WriteAt(p, w.end)
	w.end += int64(n)
	w.sum = crc32.Update(w.sum, castagnoli, p[:n])
	return n, err
}

// ID is raft.SnapshotSink.ID.
func (w *snapshotWriter) ID() string { return w.meta.ID }

// Write is io.Writer.Write.
func (w *snapshotWriter) Write(p []byte) (int, error) {
	n, err := w.buf.Write(p)
	w.meta.Size += int64(n)
	return n, err
}

// Close makes the snapshot durable and removes those that are too old.
func (w *snapshotWriter) Close() error {
	var err error
	w.once.Do(func() {
		if err = w.finish(); err != nil {
			err = errors.Join(err, w.f.Close(), w.s.fs.Remove(w.s.path(w.meta.ID)+unfinished))
			return
		}
		err = w.s.removeOld()
	})
	return err
}

func (w *snapshotWriter) finish() error {
	text, err := json.Marshal(w.meta)
	if err != nil {
		return err
	}
	w.buf.Write(text) // an error stays with buf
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

// Cancel is raft.SnapshotSink.Cancel.
func (w *snapshotWriter) Cancel() error {
	var err error
	w.once.Do(func() { err = errors.Join(w.f.Close(), w.s.fs.Remove(w.s.path(w.meta.ID)+unfinished)) })
	return err
}

func (s *snapshots) removeOld() error { return s.keep(keepSnapshots) }

// removeAll removes every snapshot.
func (s *snapshots) removeAll() error { return s.keep(0) }

// keep removes all snapshots but the newest n.
func (s *snapshots) keep(n int) error {
	list, err := s.List()
	for i, meta := range list {
		if i >= n {
			err = errors.Join(err, s.fs.Remove(s.path(meta.ID)))
		}
	}
	return err
}
