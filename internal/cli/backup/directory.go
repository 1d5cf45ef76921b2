package backup

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"syscall"
	"time"

	"amqpd/internal/cli/operation"
	"amqpd/internal/plumbing/disk"
)

// The files that scheduled backups keep beside their archives.
const (
	backupLockName = ".amqpd-backup.lock"
	backupPartName = ".amqpd-backup.part"
)

// backupKind says which archives an archive may replace. It is part of the file's name.
type backupKind string

const (
	wholeBackup      backupKind = ""
	emptyBackup      backupKind = ".empty"      // it has no queue and no message, as after the loss of all data
	incompleteBackup backupKind = ".incomplete" // it lacks messages that are damaged, or on a node that is down
)

// keptBackup is an archive in a backupDirectory.
type keptBackup struct {
	name    string
	number  int64  // orders the archives, because clocks jump
	cluster string // meta.LastBackup.Series
	kind    backupKind
}

var keptBackupName = regexp.MustCompile(`^amqpd-(\d{6,18})-\d{8}T\d{6}Z-([0-9a-f]{8})(|\.empty|\.incomplete)\.tar\.zst$`)

// backupDirectory is a directory of scheduled backups, which this process has locked.
type backupDirectory struct {
	path string
	lock io.Closer
	kept []keptBackup // newest first
}

// openBackupDirectory creates and locks a directory, and removes what a killed backup has left. The lock ends with
// its process, so it is never stale.
func openBackupDirectory(path string) (*backupDirectory, error) {
	err := disk.MkdirAll(path, 0o700)
	if err != nil {
		return nil, err
	}
	lock, err := disk.SystemFS{}.Lock(filepath.Join(path, backupLockName), "")
	var locked *disk.LockedError
	if errors.As(err, &locked) {
		return nil, operation.Fail(operation.ExitTimeout, "another backup is writing to %s", path)
	}
	if err != nil {
		return nil, err
	}
	d := &backupDirectory{path: path, lock: lock}
	err = d.scan()
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return d, nil
}

// scan lists the archives, and removes unfinished ones.
func (d *backupDirectory) scan() error {
	entries, err := os.ReadDir(d.path)
	if err != nil {
		return err
	}
	for _, e := range entries {
		parts := keptBackupName.FindStringSubmatch(e.Name())
		unfinished, _ := filepath.Match(backupPartName+".*", e.Name())
		switch {
		case !e.Type().IsRegular():
		case unfinished:
			_ = os.Remove(filepath.Join(d.path, e.Name())) // a leftover only takes space, and must not prevent a backup
		case parts != nil:
			number, _ := strconv.ParseInt(parts[1], 10, 64) // the pattern admits only digits
			d.kept = append(d.kept, keptBackup{e.Name(), number, parts[2], backupKind(parts[3])})
		}
	}
	slices.SortFunc(d.kept, func(a, b keptBackup) int { return cmp.Compare(b.number, a.number) })
	return nil
}

// add gives a verified file its name as the newest archive. After an error no archive may be removed.
func (d *backupDirectory) add(part string, began time.Time, cluster string, kind backupKind) (keptBackup, error) {
	b := keptBackup{number: 1, cluster: cluster, kind: kind}
	if len(d.kept) > 0 {
		b.number = d.kept[0].number + 1
	}
	b.name = fmt.Sprintf("amqpd-%06d-%s-%s%s.tar.zst", b.number, began.UTC().Format("20060102T150405Z"), cluster, kind)
	err := os.Rename(part, filepath.Join(d.path, b.name))
	if err != nil {
		return b, err
	}
	d.kept = slices.Insert(d.kept, 0, b)
	err = disk.SystemFS{}.SyncDir(d.path)
	if errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) { // some network file systems cannot sync a directory
		return b, nil
	}
	return b, err
}

// surplus returns the archives that the newest one makes unnecessary, oldest first. An archive goes only if keep
// newer ones of the same cluster are at least as good.
func (d *backupDirectory) surplus(keep int) (old []keptBackup) {
	newest, newer := d.kept[0], 0
	if newest.kind == incompleteBackup {
		return nil
	}
	for _, b := range d.kept {
		switch {
		case b.cluster != newest.cluster:
		case newer >= keep && (b.kind == newest.kind || newest.kind == wholeBackup):
			old = append(old, b)
		case b.kind == newest.kind:
			newer++
		}
	}
	slices.Reverse(old)
	return old
}

// spared returns the number of whole archives that the newest one can never replace.
func (d *backupDirectory) spared() (n int64) {
	newest := d.kept[0]
	for _, b := range d.kept {
		if b.kind == wholeBackup && (b.cluster != newest.cluster || newest.kind == emptyBackup) {
			n++
		}
	}
	return n
}
