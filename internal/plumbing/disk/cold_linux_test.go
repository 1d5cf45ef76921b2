package disk

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
)

func TestReadCold(t *testing.T) {
	for name, reader := range map[string]func(systemFile) func([]byte, int64) (int, error){
		"ReadCold":  func(f systemFile) func([]byte, int64) (int, error) { return f.ReadCold },
		"MayBeCold": func(f systemFile) func([]byte, int64) (int, error) { return MayBeCold(f).ReadAt },
	} {
		f := evictedFile(t)
		check := func(off int64, want string, wantErr error) {
			t.Helper()
			p := make([]byte, 4)
			n, err := reader(f)(p, off)
			if string(p[:n]) != want || !errors.Is(err, wantErr) {
				t.Errorf("%s at %d: %q, %v; want %q, %v", name, off, p[:n], err, want, wantErr)
			}
		}
		check(far+1, "bcde", nil)
		check(far, "abcd", nil) // from the cache
		check(far+4, "ef", io.EOF)
		check(far+6, "", io.EOF)
		f.Close()
		check(far, "", os.ErrClosed)
	}
}

func TestMayBeCold_SendTo(t *testing.T) {
	f := MayBeCold(evictedFile(t)).(Sender)
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	_, cold := f.SendTo(w.Fd(), far, 3)
	_, cached := f.SendTo(w.Fd(), far+3, 3)
	_, beyond := f.SendTo(w.Fd(), far+6, 3)
	w.Close()
	got, err := io.ReadAll(r)
	if string(got) != "abcdef" || errors.Join(cold, cached, err) != nil || !errors.Is(beyond, io.ErrUnexpectedEOF) {
		t.Errorf("got %q; errors %v, %v, %v, %v", got, cold, cached, beyond, err)
	}
}

// far is an offset that needs both halves of its argument.
const far = 5 << 30

// evictedFile returns a file that has "abcdef" at far, outside the page cache.
func evictedFile(t *testing.T) systemFile {
	file, err := os.Create(filepath.Join(t.TempDir(), "sparse"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { file.Close() })
	f := newSystemFile(file)
	_, err = f.WriteAt([]byte("abcdef"), far)
	err = errors.Join(err, f.Reload())
	if err != nil {
		t.Fatal(err)
	}
	return f
}
