package disk

import (
	"errors"
	"io"
	"syscall"
)

// readBlock is a page of the system's cache, which gives or refuses it as a whole.
const readBlock = 4 << 10

// sectorReader is a file that can be read past the cache. A page may have sectors that were synced long ago
// beside one whose write has failed.
type sectorReader interface {
	// readSectors fills those parts of p that the disk gives, and tells whether there were any. p lies within
	// one readBlock of the file.
	readSectors(p []byte, off int64) bool
}

// ReadAround is f.ReadAt for bytes that have checksums. A block that the disk does not give, as a
// bad sector, or one that btrfs finds damaged, reads as zeros, so that what is beside it is not
// lost with it. If it gives none of them the error stands: that may be the disk, and pass.
func ReadAround(f io.ReaderAt, p []byte, off int64) (int, error) {
	n, err := f.ReadAt(p, off)
	if !errors.Is(err, syscall.EIO) {
		return n, err
	}
	given := false
	for at := 0; at < len(p); {
		to := min(len(p), at+readBlock-int((off+int64(at))%readBlock))
		n, err1 := f.ReadAt(p[at:to], off+int64(at))
		switch {
		case errors.Is(err1, syscall.EIO):
			clear(p[at:to])
			if s, can := f.(sectorReader); can && s.readSectors(p[at:to], off+int64(at)) {
				given = true
			}
		case err1 != nil: // the end
			return at + n, err1
		default:
			given = true
		}
		at = to
	}
	if !given {
		return 0, err
	}
	return len(p), nil
}

// WriteOver is f.WriteAt for a place with blocks that the disk does not give. The system reads a large page
// of its cache before it changes a part of it, which fails there; a single block it just replaces.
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
