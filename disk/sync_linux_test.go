package disk

import (
	"errors"
	"os"
	"syscall"
	"testing"
)

func TestSync_ReportsErrorsWithAndWithoutItsProcessor(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer w.Close()
	file := evictedFile(t)
	for _, long := range []bool{false, true} {
		syncs.long.Store(long)
		succeeds := file.Sync()
		syncs.long.Store(long)
		fails := newSystemFile(w).Sync()
		if succeeds != nil || !errors.Is(fails, syscall.EINVAL) {
			t.Errorf("after a long sync %t: a file gives %v, and a pipe %v", long, succeeds, fails)
		}
	}
}
