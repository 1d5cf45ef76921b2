package store

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"amqpd/disk"
)

// formats lists every version of the data directory, oldest first; a directory says in
// its FORMAT file which one it is. Opening an older one upgrades it, which cannot be
// undone; a newer one is refused. upgrade turns the version before into this one.
var formats = []struct {
	what    string
	upgrade func(fsys disk.FS, dir string) error
}{
	{what: "segments amqdlog1, index runs and checkpoint in blocks, definitions in bbolt"},  // 1
	{what: "definitions in blocks, the node has an identity", upgrade: definitionsInBlocks}, // 2
}

// formatVersion is what this program writes.
func formatVersion() int { return len(formats) }

const (
	formatName = "FORMAT"
	formatText = "amqpd data directory, format %d\n"
	nodeText   = "node %s\n"
	lockName   = "LOCK"
	logDirName = "log"
)

// identity is what a data directory says of itself, in FORMAT.
type identity struct {
	format int
	// node is made with the directory and stays the same, whatever the node is called later.
	// Format 1 had none.
	node string
}

// prepareDir makes the data directory, locks it, and checks or writes its format. Errors
// are whole sentences for the user. Damage that an upgrade finds is one, unless repairing.
func prepareDir(fsys disk.FS, dir string, repairing bool) (lock io.Closer, node string, err error) {
	if err := fsys.MkdirAll(dir); err != nil {
		return nil, "", notWritable(dir, err)
	}
	if lock, err = lockDir(fsys, dir); err != nil {
		return nil, "", err
	}
	if err = finishClear(fsys, dir); err == nil {
		err = fsys.MkdirAll(filepath.Join(dir, logDirName))
	}
	if err != nil {
		return nil, "", errors.Join(notWritable(dir, err), lock.Close())
	}
	own, err := checkFormat(fsys, dir, repairing)
	if err != nil {
		return nil, "", errors.Join(err, lock.Close())
	}
	return lock, own.node, nil
}

func lockDir(fsys disk.FS, dir string) (io.Closer, error) {
	lock, err := fsys.Lock(filepath.Join(dir, lockName), fmt.Sprintf("%d\n", os.Getpid()))
	var locked *disk.LockedError
	if errors.As(err, &locked) {
		return nil, fmt.Errorf("data directory %s is in use by another amqpd (pid %s): "+
			"stop it or choose another --data-dir", dir, locked.Content)
	}
	if err != nil {
		return nil, notWritable(dir, err)
	}
	return lock, nil
}

func notWritable(dir string, err error) error {
	return fmt.Errorf("data directory %s cannot be written (%w): "+
		"change its owner and permissions or choose another --data-dir", dir, err)
}

// checkFormat refuses what is newer than this program, upgrades what is older, and marks
// a new directory. Each step of an upgrade can be done again after a crash: FORMAT is written
// behind it.
func checkFormat(fsys disk.FS, dir string, repairing bool) (identity, error) {
	own, err := readFormat(fsys, dir)
	if errors.Is(err, fs.ErrNotExist) {
		own = identity{format: formatVersion(), node: rand.Text()}
		return own, writeFormat(fsys, dir, own)
	}
	if err != nil {
		return own, err
	}
	if err := own.known(dir); err != nil {
		return own, err
	}
	if own.node == "" {
		own.node = rand.Text()
		if own.format == formatVersion() { // somebody has edited it
			return own, writeFormat(fsys, dir, own)
		}
	}
	for own.format < formatVersion() {
		if err := formats[own.format].upgrade(fsys, dir); err != nil && !(repairing && errors.Is(err, ErrCorrupt)) {
			return own, fmt.Errorf("upgrading data directory %s to format %d: %w", dir, own.format+1, err)
		}
		own.format++
		if err := writeFormat(fsys, dir, own); err != nil {
			return own, err
		}
	}
	return own, nil
}

// RenewNode gives the data directory another identity than its copies have. It is for the start: nobody may call
// Node meanwhile.
func (s *Store) RenewNode() error {
	own := identity{format: formatVersion(), node: rand.Text()}
	if err := writeFormat(s.o.FS, s.o.Dir, own); err != nil {
		return err
	}
	s.node = own.node
	return nil
}

// known refuses what is newer than this program.
func (own identity) known(dir string) error {
	if own.format > formatVersion() {
		return fmt.Errorf("data directory %s was written by a newer amqpd (format %d, this one knows up to %d): "+
			"use that version or choose another --data-dir", dir, own.format, formatVersion())
	}
	return nil
}

func readFormat(fsys disk.FS, dir string) (own identity, err error) {
	path := filepath.Join(dir, formatName)
	f, err := fsys.Open(path)
	if err != nil {
		return own, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.NewSectionReader(f, 0, 256))
	if err != nil {
		return own, fmt.Errorf("reading %s: %w", path, err)
	}
	first, second, _ := strings.Cut(string(text), "\n")
	if n, _ := fmt.Sscanf(strings.TrimSpace(first), strings.TrimSpace(formatText), &own.format); n != 1 || own.format < 1 {
		return own, fmt.Errorf("%s does not say which format the directory has: is %s a data directory of amqpd?", path, dir)
	}
	_, _ = fmt.Sscanf(strings.TrimSpace(second), strings.TrimSpace(nodeText), &own.node)
	return own, nil
}

func writeFormat(fsys disk.FS, dir string, own identity) error {
	err := replaceFile(fsys, filepath.Join(dir, formatName), func(f disk.File) error {
		text := fmt.Appendf(nil, formatText, own.format)
		if _, err := f.WriteAt(fmt.Appendf(text, nodeText, own.node), 0); err != nil {
			return err
		}
		return f.Sync()
	})
	if err == nil {
		err = fsys.SyncDir(dir)
	}
	if err != nil {
		return notWritable(dir, err)
	}
	return nil
}
