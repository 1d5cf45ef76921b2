package store

import (
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"strings"

	"amqpd/disk"
)

// clearName is the file that says that a directory is being cleared, and which folders of others
// besides the log go with it.
const clearName = "clear"

// HistoryDir is the folder of a data directory for files that may be lost. The store does not read it.
const HistoryDir = "history"

// Clear deletes all that a node has kept in its data directory, in the folders named too, so that
// the next start is a first one. No process has the directory open meanwhile. After a crash in
// the middle the next Open deletes the rest.
func Clear(fsys disk.FS, dir string, folders ...string) error {
	lock, err := lockDir(fsys, dir)
	if err != nil {
		return err
	}
	err = replaceFile(fsys, filepath.Join(dir, clearName), func(f disk.File) error {
		if _, err := f.WriteAt([]byte(strings.Join(folders, "\n")), 0); err != nil {
			return err
		}
		return f.Sync()
	})
	if err == nil {
		err = fsys.SyncDir(dir)
	}
	if err == nil {
		err = finishClear(fsys, dir)
	}
	return errors.Join(err, lock.Close())
}

// finishClear goes on where Clear has begun. It may be done again at any point.
func finishClear(fsys disk.FS, dir string) error {
	f, err := fsys.Open(filepath.Join(dir, clearName))
	if err != nil {
		return ignoreMissing(err)
	}
	text, err := io.ReadAll(io.NewSectionReader(f, 0, 4096))
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	for _, folder := range append(strings.Fields(string(text)), HistoryDir, logDirName) {
		if err := clearFolder(fsys, filepath.Join(dir, folder)); err != nil {
			return err
		}
	}
	for _, name := range []string{definitionsName, definitionsCopy, spillName, reserveName, repairedName, formatName} {
		if err := ignoreMissing(fsys.Remove(filepath.Join(dir, name))); err != nil {
			return err
		}
	}
	if err := errors.Join(fsys.SyncDir(dir), fsys.Remove(filepath.Join(dir, clearName))); err != nil {
		return err
	}
	return fsys.SyncDir(dir)
}

// clearFolder deletes the files of a folder, and the folder where nothing else is in it.
func clearFolder(fsys disk.FS, folder string) error {
	names, err := fsys.List(folder)
	if err != nil {
		return ignoreMissing(err)
	}
	for _, name := range names {
		if err := ignoreMissing(fsys.Remove(filepath.Join(folder, name))); err != nil {
			return err
		}
	}
	if err := fsys.SyncDir(folder); err != nil {
		return err
	}
	if err := fsys.Remove(folder); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
