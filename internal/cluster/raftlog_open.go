package cluster

import (
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"amqpd/internal/plumbing/disk"
)

// openRaftLog opens or creates the Raft log in dir. See raftLog for limit and fatal.
func openRaftLog(fs disk.FS, dir string, limit time.Duration, fatal func(error)) (*raftLog, error) {
	l := &raftLog{
		fs: fs, dir: dir, fileSize: raftFileSize, limit: limit, fatal: fatal, first: 1, needed: math.MaxUint64 - 1,
		stable: map[string][]byte{}, writing: make(slowLock, 1),
	}
	if err := fs.MkdirAll(dir); err != nil {
		return nil, err
	}
	if err := fs.SyncDir(filepath.Dir(dir)); err != nil {
		return nil, err
	}
	numbers, err := raftFiles(fs, dir, logSuffix)
	if len(numbers) > 0 {
		// The last process may have ended before a sync, or because one failed. Only what the disk has may count.
		err = errors.Join(fs.Reload(raftFileName(dir, numbers[len(numbers)-1])), fs.SyncDir(dir))
	}
	for i, number := range numbers {
		if err == nil && i > 0 && number != numbers[i-1]+1 {
			err = fmt.Errorf("%w: %s is missing", errDamaged, raftFileName(dir, number-1))
		}
		if err == nil {
			err = l.openFile(number, i == len(numbers)-1)
		}
	}
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// raftFiles returns the sorted numbers of the files in dir whose names end with suffix.
func raftFiles(fs disk.FS, dir, suffix string) ([]uint32, error) {
	names, err := fs.List(dir)
	if err != nil {
		return nil, err
	}
	var numbers []uint32
	for _, name := range names {
		digits, ok := strings.CutSuffix(name, suffix)
		if n, err := strconv.ParseUint(digits, 16, 32); ok && err == nil {
			numbers = append(numbers, uint32(n))
		}
	}
	slices.Sort(numbers)
	return numbers, nil
}

// openFile reads one file of the log. Only the last file may end with an incomplete batch, which was
// being written when the process exited and so was never acknowledged.
func (l *raftLog) openFile(number uint32, last bool) error {
	file := &raftFile{number: number, name: raftFileName(l.dir, number)}
	f, err := disk.Open(l.fs, file.name)
	if err != nil {
		return err
	}
	file.f = f
	if file.size, err = f.Size(); err != nil {
		return errors.Join(err, f.Close())
	}
	b := make([]byte, file.size)
	if _, err := (strictReader{f}).ReadAt(b, 0); err != nil && file.size > 0 {
		return errors.Join(err, f.Close())
	}
	for {
		batch := intactBatch(b[file.end:], number, file.end)
		if batch == nil {
			break
		}
		if err := l.apply(file, batch); err != nil {
			return err
		}
	}
	rest := b[file.end:]
	if isZero(rest) && file.end > 0 {
		return nil
	}
	if !last || batchFollows(rest, number, file.end) {
		err := fmt.Errorf("%w: %s at %d", errDamaged, filepath.Base(file.name), file.end)
		if file.end == 0 { // the file is not in l.files yet
			err = errors.Join(err, f.Close())
		}
		return err
	}
	if file.end == 0 { // the file was still being created
		return errors.Join(f.Close(), l.fs.Remove(file.name))
	}
	return file.clear()
}

// intactBatch returns the batch at the start of b, or nil if it is missing or damaged.
func intactBatch(b []byte, file uint32, offset int64) []byte {
	n, ok := batchAt(b, file, offset)
	if !ok || n > len(b)-batchHeader {
		return nil
	}
	for at := batchHeader; at < batchHeader+n; {
		_, _, size := cutRecord(b[at : batchHeader+n])
		if size == 0 {
			return nil
		}
		at += size
	}
	return b[:batchHeader+n]
}

// batchFollows reports whether a batch starts anywhere after b[0]. Such a batch was written after the
// data at b[0] was synced, so invalid data at b[0] is damage rather than a torn write.
func batchFollows(b []byte, file uint32, offset int64) bool {
	for i := 1; i < len(b)-batchHeader; i++ {
		if b[i] != batchMagic&0xff {
			continue
		}
		if _, ok := batchAt(b[i:], file, offset+int64(i)); ok {
			return true
		}
	}
	return false
}

func isZero(b []byte) bool {
	return !slices.ContainsFunc(b, func(c byte) bool { return c != 0 })
}
