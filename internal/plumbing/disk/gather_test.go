package disk

import (
	"bytes"
	"path/filepath"
	"testing"
)

func TestWriteParts(t *testing.T) {
	for _, fsys := range []FS{SystemFS{}, NewMemoryFS()} {
		f, err := fsys.Create(filepath.Join(t.TempDir(), "f"))
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		parts := make([][]byte, 3000) // more than one system call takes
		for i := range parts {
			parts[i] = bytes.Repeat([]byte{byte(i)}, i%7)
		}
		want := bytes.Join(parts, nil)
		if err := WriteParts(f, parts, 5); err != nil {
			t.Fatal(err)
		}
		got := make([]byte, len(want))
		if _, err := f.ReadAt(got, 5); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%T: other bytes were read back, error %v", fsys, err)
		}
	}
}
