package kv

import (
	"syscall"

	"go.etcd.io/bbolt"
)

// unmapPages removes the pages that were read from the process's resident memory, where they would
// count towards the memory alarm. They stay in the page cache, and the mapping stays valid. The length
// must not come from the file, because beyond the mapping this call would erase other memory.
func unmapPages(db *bbolt.DB, mapped int) {
	_, _, _ = syscall.Syscall(syscall.SYS_MADVISE, db.Info().Data, uintptr(mapped), syscall.MADV_DONTNEED)
}
