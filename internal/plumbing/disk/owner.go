package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// What root creates in another user's directory is given to that user. A repair or a trial start as root would
// otherwise leave files that the service cannot open. Files that exist already keep their owner.

// OpenFile is os.OpenFile, but a file that root creates gets the owner of its directory.
func OpenFile(name string, flag int, mode fs.FileMode) (*os.File, error) {
	if flag&os.O_CREATE == 0 {
		return os.OpenFile(name, flag, mode)
	}
	dir, owner := foreignDir(filepath.Dir(name))
	if dir == nil {
		return os.OpenFile(name, flag, mode)
	}
	defer dir.Close()
	f, err := dir.OpenFile(filepath.Base(name), flag|os.O_EXCL, mode)
	if err != nil { // it exists, or else the error needs the whole path
		return os.OpenFile(name, flag, mode)
	}
	_ = f.Chown(int(owner.Uid), int(owner.Gid)) // some file systems have no owners
	return f, nil
}

// WriteFile is os.WriteFile with the rule of OpenFile.
func WriteFile(name string, data []byte, mode fs.FileMode) error {
	f, err := OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, mode)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Close())
}

// Mkdir is os.Mkdir with the rule of OpenFile.
func Mkdir(name string, mode fs.FileMode) error {
	if err := os.Mkdir(name, mode); err != nil {
		return err
	}
	if dir, owner := foreignDir(filepath.Dir(name)); dir != nil {
		defer dir.Close()
		_ = dir.Lchown(filepath.Base(name), int(owner.Uid), int(owner.Gid)) // as in OpenFile
	}
	return nil
}

// MkdirAll is os.MkdirAll with the rule of OpenFile.
func MkdirAll(name string, mode fs.FileMode) error {
	clean := filepath.Clean(name)
	err := Mkdir(clean, mode)
	if parent := filepath.Dir(clean); errors.Is(err, fs.ErrNotExist) && parent != clean {
		err = errors.Join(MkdirAll(parent, mode), Mkdir(clean, mode))
	}
	if err != nil {
		return os.MkdirAll(name, mode) // succeeds if the directory exists
	}
	return nil
}

// foreignDir opens a directory if this process is root's and the directory is another user's, and otherwise returns
// nil. One that everybody may write to is nobody's. The handle keeps its owner from swapping it for a link.
func foreignDir(name string) (*os.Root, *syscall.Stat_t) {
	if os.Geteuid() != 0 {
		return nil, nil
	}
	dir, err := os.OpenRoot(name)
	if err != nil {
		return nil, nil
	}
	info, err := dir.Stat(".")
	if err == nil && info.Mode()&0o002 == 0 {
		if owner, known := info.Sys().(*syscall.Stat_t); known && owner.Uid != 0 {
			return dir, owner
		}
	}
	_ = dir.Close() // nothing was written
	return nil, nil
}
