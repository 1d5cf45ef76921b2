package disk

import (
	"errors"
	"os"
	"syscall"
	"testing"
)

func TestSync_ReportsErrorsAtAnySpeed(t *testing.T) {
	for _, slow := range []bool{false, true} {
		file, err := os.CreateTemp(t.TempDir(), "")
		if err != nil {
			t.Fatal(err)
		}
		f := newSystemFile(file)
		for _, want := range []error{nil, syscall.EBADF} {
			f.slow.Store(slow)
			err = f.Sync()
			if !errors.Is(err, want) {
				t.Errorf("slow %t: got %v, want %v", slow, err, want)
			}
			file.Close()
		}
	}
}
