package store

import (
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"strings"

	"amqpd/internal/plumbing/disk"
)

// clearName is the marker file of a Clear in progress. It lists the additional subdirectories to
// delete, and the folder of a Keep after keepPrefix.
const (
	clearName  = "clear"
	keepPrefix = "keep:"
)

// HistoryDir is the subdirectory of a data directory for files that may be lost. The store does not
// read it.
const HistoryDir = "history"

// Clear deletes a node's data, including the named subdirectories, so that the next start is a first
// start. No process may have the directory open. If Clear is interrupted by a crash, the next Open
// completes it.
func Clear(fsys disk.FS, dir string, subdirs ...string) error {
	return clearAs(fsys, dir, subdirs)
}

// clearAs writes the marker with some lines, and does what they say.
func clearAs(fsys disk.FS, dir string, lines []string) error {
	lock, err := lockDir(fsys, dir)
	if err != nil {
		return err
	}
	err = writeWhole(fsys, dir, clearName, []byte(strings.Join(lines, "\n")))
	if err == nil {
		err = finishClear(fsys, dir)
	}
	return errors.Join(err, lock.Close())
}

// finishClear completes a Clear in progress, if there is one. It is idempotent.
func finishClear(fsys disk.FS, dir string) error {
	f, err := disk.Open(fsys, filepath.Join(dir, clearName))
	if err != nil {
		return ignoreMissing(err)
	}
	text, err := io.ReadAll(io.NewSectionReader(f, 0, 4096))
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	list, folder, isKept := strings.Cut(string(text), keepPrefix)
	subdirs := append(strings.Fields(list), StreamsDir, logDirName)
	if isKept {
		if err := moveData(fsys, dir, KeptPath(dir, folder), subdirs); err != nil {
			return err
		}
	}
	for _, subdir := range append(subdirs, HistoryDir) {
		if err := clearSubdir(fsys, filepath.Join(dir, subdir)); err != nil {
			return err
		}
	}
	for _, name := range []string{definitionsName, definitionsCopy, spillName, reserveName, repairedName, clockName, formatName} {
		if err := ignoreMissing(fsys.Remove(filepath.Join(dir, name))); err != nil {
			return err
		}
	}
	if err := errors.Join(fsys.SyncDir(dir), fsys.Remove(filepath.Join(dir, clearName))); err != nil {
		return err
	}
	return fsys.SyncDir(dir)
}

// clearSubdir deletes the contents of a directory and then the directory.
func clearSubdir(fsys disk.FS, subdir string) error {
	names, err := fsys.List(subdir)
	if err != nil {
		return ignoreMissing(err)
	}
	for _, name := range names {
		path := filepath.Join(subdir, name)
		err := fsys.Remove(path)
		if errors.Is(err, fs.ErrExist) || errors.Is(err, fs.ErrNotExist) { // a directory with files; MemoryFS has no others
			err = clearSubdir(fsys, path)
		}
		if err != nil {
			return err
		}
	}
	if err := fsys.SyncDir(subdir); err != nil {
		return err
	}
	if err := fsys.Remove(subdir); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
