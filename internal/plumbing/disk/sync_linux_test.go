package disk

import (
	"errors"
	"os"
	"syscall"
	"testing"
)

func TestSync_ReportsErrors(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer w.Close()
	succeeds := evictedFile(t).Sync()
	fails := newSystemFile(w).Sync()
	if succeeds != nil || !errors.Is(fails, syscall.EINVAL) {
		t.Errorf("a file gives %v, and a pipe %v", succeeds, fails)
	}
}
