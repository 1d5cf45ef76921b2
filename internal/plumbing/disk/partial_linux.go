package disk

import (
	"errors"
	"syscall"
)

// WriteAt implements File.
func (f systemFile) WriteAt(p []byte, off int64) (int, error) {
	if err := readEdges(f.File, off, len(p)); err != nil {
		return 0, err
	}
	return f.File.WriteAt(p, off)
}

// Truncate implements File. The kernel reads the block in which the file then ends, to clear its rest. Unlike a write,
// the call carries no data, so it can be repeated whatever has failed.
func (f systemFile) Truncate(size int64) error {
	err := f.File.Truncate(size)
	if errors.Is(err, syscall.EIO) && size%readBlock != 0 {
		return Unreadable(err)
	}
	return err
}
