package standby

import (
	"io"

	"amqpd/internal/plumbing/disk"
)

// simDisk replaces disk.SystemFS, whose methods lead to the disk of a node. The standby's files are real, and never lose power.
type simDisk struct{ disk.SystemFS }

func (simDisk) Lock(string, string) (io.Closer, error) { return io.NopCloser(nil), nil }
func (simDisk) SyncDir(string) error                   { return nil }
func (simDisk) Reload(string) error                    { return nil }
func (simDisk) Free(string) (uint64, error)            { return 1 << 40, nil }
