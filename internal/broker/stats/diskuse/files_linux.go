package diskuse

import (
	"cmp"
	"syscall"
)

// blockUnit returns the bytes in a block. On network shares Bsize can be far larger.
func blockUnit(s *syscall.Statfs_t) int64 { return int64(uint64(cmp.Or(s.Frsize, s.Bsize))) }
