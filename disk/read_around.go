package disk

import (
	"errors"
	"io"
	"syscall"
)

// readBlock is the size of a page cache page, which is read or fails as a unit.
const readBlock = 4 << 10

// sectorReader is a file that can bypass the page cache. A page may contain long-synced sectors next
// to one whose write failed.
type sectorReader interface {
	// readSectors fills the readable parts of p, and reports whether there were any. p must lie within
	// one readBlock of the file.
	readSectors(p []byte, off int64) bool
}

// ReadAround is like f.ReadAt, for checksummed data. An unreadable block, such as a bad sector or one
// that fails a btrfs checksum, reads as zeros, so that the data around it is not lost. If no block is
// readable, the error is returned, because the disk may be failing only temporarily.
func ReadAround(f io.ReaderAt, p []byte, off int64) (int, error) {
	n, err := f.ReadAt(p, off)
	if !errors.Is(err, syscall.EIO) {
		return n, err
	}
	readable := false
	for at := 0; at < len(p); {
		to := min(len(p), at+readBlock-int((off+int64(at))%readBlock))
		n, err1 := f.ReadAt(p[at:to], off+int64(at))
		switch {
		case errors.Is(err1, syscall.EIO):
			clear(p[at:to])
			if s, can := f.(sectorReader); can && s.readSectors(p[at:to], off+int64(at)) {
				readable = true
			}
		case err1 != nil: // end of file
			return at + n, err1
		default:
			readable = true
		}
		at = to
	}
	if !readable {
		return 0, err
	}
	return len(p), nil
}

// WriteOver is like f.WriteAt, for a range with unreadable blocks. The kernel reads a large cache page
// before modifying part of it, which fails there, but it replaces a single block without reading it.
func WriteOver(f File, p []byte, off int64) error {
	_, err := f.WriteAt(p, off)
	if !errors.Is(err, syscall.EIO) {
		return err
	}
	for err = f.Reload(); err == nil && len(p) > 0; {
		n := min(len(p), readBlock-int(off%readBlock))
		_, err = f.WriteAt(p[:n], off)
		p, off = p[n:], off+int64(n)
	}
	return err
}
