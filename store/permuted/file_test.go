package permuted

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"testing"

	"amqpd/internal/plumbing/disk"
)

// sample returns random bytes and their permuted form.
func sample(t testing.TB, extents int) (original, stored []byte) {
	var p Plan
	rnd := rand.New(rand.NewPCG(uint64(extents), 1))
	for i := range extents {
		p.Add(1+rnd.Uint32N(100), 2*rnd.Uint32N(10)+uint32(i%2))
	}
	original = make([]byte, p.size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(original)
	var out bytes.Buffer
	if err := p.Write(&out, bytes.NewReader(original)); err != nil || int64(out.Len()) != p.Size() {
		t.Fatalf("wrote %d of %d bytes: %v", out.Len(), p.Size(), err)
	}
	return original, out.Bytes()
}

func openBytes(stored []byte) (*File, error) {
	f, err := disk.NewMemoryFS().Create("/f")
	if err != nil {
		return nil, err
	}
	if _, err := f.WriteAt(stored, 0); err != nil {
		return nil, err
	}
	return Open(f)
}

func TestFile_ActsLikeTheOriginal(t *testing.T) {
	for _, extents := range []int{1, pageExtents, pageExtents + 1, 40_000} {
		original, stored := sample(t, extents)
		f, err := openBytes(stored)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(io.NewSectionReader(f, 0, 1<<32)); err != nil || !bytes.Equal(got, original) {
			t.Errorf("%d extents: read %d of %d bytes: %v", extents, len(got), len(original), err)
		}
		if err := f.Load(); err != nil || !f.Redundant() {
			t.Errorf("%d extents: the copies of the table differ: %v", extents, err)
		}
		if _, err := openBytes(original); !errors.Is(err, ErrPlain) {
			t.Errorf("%d extents: opening the original: %v", extents, err)
		}
	}
}

func FuzzOpen(f *testing.F) {
	_, stored := sample(f, 3)
	f.Add(stored)
	f.Add(stored[:100])
	f.Fuzz(func(t *testing.T, stored []byte) {
		if f, err := openBytes(stored); err == nil {
			if n, err := f.ReadAt(make([]byte, 1000), 0); n < 1000 && err == nil {
				t.Errorf("a short read of %d bytes has no error", n)
			}
		}
	})
}
