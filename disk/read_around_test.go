package disk

import (
	"bytes"
	"errors"
	"io"
	"syscall"
	"testing"
)

// badSector is a reader that fails for any read that touches its bad range.
type badSector struct {
	bytes    []byte
	from, to int64
}

func (b badSector) ReadAt(p []byte, off int64) (int, error) {
	if off < b.to && off+int64(len(p)) > b.from {
		return 0, syscall.EIO
	}
	return bytes.NewReader(b.bytes).ReadAt(p, off)
}

func TestReadAround(t *testing.T) {
	whole := bytes.Repeat([]byte("0123456789abcdef"), 1000)
	readable := bytes.Clone(whole)
	clear(readable[readBlock : 2*readBlock])
	bad := badSector{whole, readBlock + 512, readBlock + 1024}
	for _, c := range []struct {
		off, n int64
		err    error
	}{
		{0, 16000, nil},
		{100, 9000, nil},
		{100, 16000, io.EOF},
		{2 * readBlock, 1000, nil},
		{readBlock, readBlock, syscall.EIO}, // nothing is readable, so the error may be temporary
		{readBlock + 600, 10, syscall.EIO},
	} {
		p := make([]byte, c.n)
		n, err := ReadAround(bad, p, c.off)
		if !errors.Is(err, c.err) {
			t.Errorf("%d bytes from %d on: %v", c.n, c.off, err)
		}
		if want := min(c.off+c.n, int64(len(readable))); c.err != syscall.EIO && !bytes.Equal(p[:n], readable[c.off:want]) {
			t.Errorf("%d bytes from %d on are not what the disk has", c.n, c.off)
		}
	}
}
