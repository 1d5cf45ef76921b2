package kv

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"amqpd/internal/plumbing/disk"
)

// A page behind the end of the file faults like one that the device does not deliver.
func TestDB_APassingFaultInTheMappingLosesNothing(t *testing.T) {
	path, value := filepath.Join(t.TempDir(), "db"), strings.Repeat("v", 10_000)
	db, _ := newDB(t, path)
	must(t, db.Write([]Pair{{[]byte("k"), []byte(value)}}))
	content, err := os.ReadFile(path)
	must(t, err)
	err = db.Ascend(nil, func(_, mapped []byte) bool {
		defer func() { must(t, os.WriteFile(path, content, 0o640)) }()
		must(t, os.Truncate(path, 0))
		return string(mapped) == value
	})
	if errors.Is(err, ErrDamaged) {
		t.Errorf("got %v", err)
	}
	wantContents(t, db, map[string]string{"k": value})
}

func TestReadThrough_TellsAnOutageFromABadBlock(t *testing.T) {
	for _, outage := range []bool{false, true} {
		fsys := &disk.FaultyFS{FS: disk.NewMemoryFS(), Before: func(op disk.Op) error {
			if op.Kind == disk.OpRead && (outage || op.Touches(5000)) {
				return syscall.EIO
			}
			return nil
		}}
		f, err := fsys.Create("/db")
		must(t, err)
		_, err = f.WriteAt(bytes.Repeat([]byte{1}, 20_000), 0)
		must(t, err)
		if err := readThrough(f, 20_000); errors.Is(err, disk.ErrUnreadable) != outage {
			t.Errorf("outage %t: %v", outage, err)
		}
	}
}
