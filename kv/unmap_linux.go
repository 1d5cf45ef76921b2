package kv

import (
	"syscall"

	"go.etcd.io/bbolt"
)

// unmapPages takes the pages that were read out of the process's resident memory, where they
// would count towards the memory alarm. They stay in the page cache, and the mapping stays valid.
// The length must not come from the file: beyond the mapping this call would erase other memory.
func unmapPages(db *bbolt.DB) {
	_, _, _ = syscall.Syscall(syscall.SYS_MADVISE, db.Info().Data, mapped, syscall.MADV_DONTNEED)
}
