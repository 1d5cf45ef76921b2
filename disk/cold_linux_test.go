package disk

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
)

func TestReadCold(t *testing.T) {
	file, err := os.Create(filepath.Join(t.TempDir(), "sparse"))
	if err != nil {
		t.Fatal(err)
	}
	const far = 5 << 30 // needs both halves of the offset
	if _, err := file.WriteAt([]byte("abcdef"), far); err != nil {
		t.Fatal(err)
	}
	f := newSystemFile(file)
	check := func(off int64, want string, wantErr error) {
		t.Helper()
		p := make([]byte, 4)
		if n, err := f.ReadCold(p, off); string(p[:n]) != want || !errors.Is(err, wantErr) {
			t.Errorf("at %d: %q, %v; want %q, %v", off, p[:n], err, want, wantErr)
		}
	}
	check(far+1, "bcde", nil)
	check(far+4, "ef", io.EOF)
	check(far+6, "", io.EOF)
	file.Close()
	check(far, "", os.ErrClosed)
}
