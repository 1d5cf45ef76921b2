package store

import (
	"errors"
	"testing"
)

func TestDeprecatedFileSystemsRunAStore(t *testing.T) {
	o, refused := testOptions(t, "data"), errors.New("refused")
	drive := NewMemoryFS()
	o.FS = &FaultyFS{FS: drive, Before: func(op Op) error {
		if op.Kind == OpCreate {
			return refused
		}
		return nil
	}}
	if _, err := Open(o); !errors.Is(err, refused) {
		t.Fatalf("with a fault: %v", err)
	}
	o.FS = FS(drive)
	open(t, o)
	if _, err := drive.Lock("data/"+lockName, ""); !errors.As(err, new(*LockedError)) {
		t.Errorf("a second lock: %v", err)
	}
}
