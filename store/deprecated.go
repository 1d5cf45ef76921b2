package store

import "amqpd/internal/plumbing/disk"

// These names have moved to package disk. The aliases keep programs written for earlier releases
// compiling.
type (
	// Deprecated: Use [disk.FS], which also has a Reload method.
	FS = disk.FS
	// Deprecated: Use [disk.File], which also has a Reload method.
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

// Operation kinds.
//
// Deprecated: Use the constants in package disk.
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

// NewMemoryFS returns an empty in-memory file system.
//
// Deprecated: Use [disk.NewMemoryFS].
func NewMemoryFS() *MemoryFS { return disk.NewMemoryFS() }
