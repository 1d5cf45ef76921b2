package store

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"

	"amqpd/internal/plumbing/disk"
)

// KeptDir is the subdirectory of a data directory for the data that Keep has moved away. Each folder in it is a data directory
// of its own. The store does not read them, and Clear leaves them alone.
const KeptDir = "bin"

// KeptPath returns the path of a folder in KeptDir.
func KeptPath(dir, folder string) string { return filepath.Join(dir, KeptDir, folder) }

// Keep is Clear, but it moves the definitions and the persistent messages to a new folder in KeptDir.
func Keep(fsys disk.FS, dir, folder string, subdirs ...string) error {
	return clearAs(fsys, dir, append(slices.Clone(subdirs), keepPrefix+folder))
}

// moveData moves what is left of a node's data to a folder in KeptDir. It is idempotent.
func moveData(fsys disk.FS, dir, to string, subdirs []string) error {
	if err := fsys.MkdirAll(to); err != nil {
		return err
	}
	if err := errors.Join(fsys.SyncDir(dir), fsys.SyncDir(filepath.Dir(to))); err != nil {
		return err
	}
	return moveAll(fsys, dir, to, append(slices.Clone(subdirs), definitionsName, definitionsCopy, repairedName, clockName, formatName))
}

// moveAll durably moves those of some files and directories that exist.
func moveAll(fsys disk.FS, from, to string, names []string) error {
	for _, name := range names {
		err := fsys.Rename(filepath.Join(from, name), filepath.Join(to, name))
		if errors.Is(err, fs.ErrNotExist) { // MemoryFS has no directories, only the files in them
			inside, _ := fsys.List(filepath.Join(from, name))
			err = moveAll(fsys, filepath.Join(from, name), filepath.Join(to, name), inside)
		}
		if err != nil {
			return err
		}
	}
	if len(names) == 0 {
		return nil
	}
	return errors.Join(fsys.SyncDir(to), fsys.SyncDir(from))
}

// KeptFolders returns the names of the folders in KeptDir, in order. Call it while the store is open, so that no Keep is unfinished.
func KeptFolders(fsys disk.FS, dir string) ([]string, error) {
	names, err := fsys.List(filepath.Join(dir, KeptDir))
	slices.Sort(names)
	return names, ignoreMissing(err)
}

// IsErased reports whether EraseKept has begun to erase a folder.
func IsErased(fsys disk.FS, path string) bool {
	names, err := fsys.List(path)
	return err == nil && !slices.Contains(names, formatName)
}

// EraseKept durably deletes a folder in KeptDir. FORMAT goes first, so that what a crash leaves is not taken for whole data.
func EraseKept(fsys disk.FS, path string) error {
	err := ignoreMissing(fsys.Remove(filepath.Join(path, formatName)))
	if err == nil {
		err = ignoreMissing(fsys.SyncDir(path))
	}
	if err == nil {
		err = clearSubdir(fsys, path)
	}
	if err == nil {
		err = ignoreMissing(fsys.SyncDir(filepath.Dir(path)))
	}
	return err
}
