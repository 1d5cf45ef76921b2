package disk

import (
	"errors"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// maxParts is the kernel's IOV_MAX.
const maxParts = 1024

func (f systemFile) gather(parts [][]byte, off int64) (int, error) {
	n, err := unix.Pwritev(int(f.Fd()), parts[:min(len(parts), maxParts)], off)
	switch {
	case errors.Is(err, unix.EINTR):
		return 0, nil
	case err != nil:
		return 0, &os.PathError{Op: "write", Path: f.Name(), Err: err}
	case n == 0 && len(parts[0]) > 0:
		return 0, io.ErrShortWrite
	}
	return n, nil
}
