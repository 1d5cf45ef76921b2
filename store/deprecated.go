package store

import "amqpd/disk"

// Names that have moved to package disk. They stay for programs that were written against an earlier release.
type (
	// Deprecated: Use [disk.FS], which has the method Reload besides.
	FS = disk.FS
	// Deprecated: Use [disk.File], which has the method Reload besides.
	File = disk.File
	// Deprecated: Use [disk.LockedError].
	LockedError = disk.LockedError
	// Deprecated: Use [disk.SystemFS].
	SystemFS = disk.SystemFS
	// Deprecated: Use [disk.MemoryFS].
	MemoryFS = disk.MemoryFS
	// Deprecated: Use [disk.FaultyFS].
	FaultyFS = disk.FaultyFS
	// Deprecated: Use [disk.Op].
	Op = disk.Op
	// Deprecated: Use [disk.OpKind].
	OpKind = disk.OpKind
)

// The kinds of operations.
//
// Deprecated: Use those of package disk.
const (
	OpCreate   = disk.OpCreate
	OpOpen     = disk.OpOpen
	OpRename   = disk.OpRename
	OpRemove   = disk.OpRemove
	OpSyncDir  = disk.OpSyncDir
	OpRead     = disk.OpRead
	OpWrite    = disk.OpWrite
	OpAllocate = disk.OpAllocate
	OpTruncate = disk.OpTruncate
	OpSync     = disk.OpSync
)

// NewMemoryFS returns an empty file system in memory.
//
// Deprecated: Use [disk.NewMemoryFS].
func NewMemoryFS() *MemoryFS { return disk.NewMemoryFS() }
