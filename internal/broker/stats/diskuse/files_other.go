//go:build !linux

package diskuse

import "syscall"

// blockUnit returns the bytes in a block.
func blockUnit(s *syscall.Statfs_t) int64 { return int64(s.Bsize) }
