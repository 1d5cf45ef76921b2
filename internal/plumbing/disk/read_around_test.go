package disk

import (
	"bytes"
	"errors"
	"io"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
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
	bad := badSector{whole, readBlock, 2 * readBlock}
	for _, c := range []struct {
		off, n int64
		err    error
	}{
		{0, 16000, nil},
		{100, 9000, nil},
		{100, 16000, io.EOF},
		{2 * readBlock, 1000, nil},
		{readBlock, readBlock, nil},
		{readBlock + 600, 10, nil},
	} {
		p := make([]byte, c.n)
		n, err := ReadAround(bad, p, c.off)
		if !errors.Is(err, c.err) {
			t.Errorf("%d bytes from %d on: %v", c.n, c.off, err)
		}
		if want := min(c.off+c.n, int64(len(readable))); !bytes.Equal(p[:n], readable[c.off:want]) {
			t.Errorf("%d bytes from %d on are not what the disk has", c.n, c.off)
		}
	}
}

// cachedFile has its first block in the page cache. Its device fails the next so many reads.
type cachedFile struct {
	bytes   []byte
	failing int
}

func (c *cachedFile) ReadAt(p []byte, off int64) (int, error) {
	if off+int64(len(p)) <= readBlock {
		return copy(p, c.bytes[off:]), nil
	}
	return c.readDevice(p, off)
}

func (c *cachedFile) readDevice(p []byte, off int64) (int, error) {
	if c.failing > 0 && off < int64(len(c.bytes)) {
		c.failing--
		return 0, syscall.EIO
	}
	return bytes.NewReader(c.bytes).ReadAt(p, off)
}

func (c *cachedFile) neighbourReadable() bool { return c.failing == 0 }

func TestReadAround_OutageIsNoDamage(t *testing.T) {
	whole := bytes.Repeat([]byte("0123456789abcdef"), 1000)
	for failing := range 50 {
		synctest.Test(t, func(t *testing.T) {
			f, p := &cachedFile{whole, failing}, make([]byte, len(whole))
			err := Retry(func() error {
				_, err := ReadAround(f, p, 0)
				return err
			})
			if err != nil || !bytes.Equal(p, whole) {
				t.Errorf("wrong bytes after %d failed reads: %v", failing, err)
			}
		})
	}
}

func TestBadBlocks_Grace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &badSector{bytes: bytes.Repeat([]byte{1}, 3*readBlock)}
		r := new(BadBlocks).Around(f, time.Second)
		for i, step := range []struct {
			badTo int64
			want  error
		}{{readBlock, ErrUnreadable}, {0, nil}, {readBlock, ErrUnreadable}, {readBlock, nil}} {
			f.to = step.badTo
			if _, err := r.ReadAt(make([]byte, 10), 0); !errors.Is(err, step.want) {
				t.Errorf("step %d: %v, want %v", i, err, step.want)
			}
			time.Sleep(time.Second)
		}
	})
}
