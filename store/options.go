package store

import (
	"errors"
	"fmt"
	"log/slog"
	"os"

	"amqpd/internal/plumbing/disk"
)

// SyncMode determines when appended bytes count as durable.
type SyncMode uint8

// The sync modes differ in what a system crash or a power cut can lose. In every mode, durable data
// survives a crash of the process alone.
const (
	// SyncAlways treats data as durable once it is synced to disk. No durable data can be lost.
	SyncAlways SyncMode = iota
	// SyncInterval treats data as durable once it is written to the operating system, and syncs every
	// 10 ms. The last 10 ms of writes can be lost.
	SyncInterval
	// SyncOS treats data as durable once it is written to the operating system, which decides when to
	// sync. About the last 30 seconds of writes can be lost.
	SyncOS
)

var syncModeNames = []string{"always", "interval", "os"}

func (m SyncMode) String() string {
	if int(m) >= len(syncModeNames) {
		return fmt.Sprintf("sync mode %d", uint8(m))
	}
	return syncModeNames[m]
}

// Options configures a store. Dir is required; in every other field the zero value selects the
// default.
type Options struct {
	Dir  string // the data directory, created if it does not exist
	Sync SyncMode

	SegmentSize int // segment size in bytes, from 4 KiB to 1 GiB; default 64 MiB
	TailMemory  int // bytes of the log's tail kept in memory for reading; default 56 MiB

	// TransientMemory is the memory budget for transient messages, in bytes. Callers of Throttle spill
	// the oldest messages beyond it to a file. 0 means no limit.
	TransientMemory int

	// DiskLeft is the free disk space, in bytes, that the spill file must leave untouched.
	DiskLeft uint64

	Log *slog.Logger // default slog.Default()

	// OnDamage is a change to the definitions that Open applies if it finds damage or if repairDir has
	// found any. The change is made durable before the checkpoint that hides the damage from the next
	// start.
	OnDamage Change

	// Durable is called with the new durable LSN after a commit, or after several. Calls do not overlap, and
	// the durable LSN does not advance during one.
	Durable func(LSN)

	// Space is called when the result of Full changes. It must not block.
	Space func()

	// Fatal is called once when the log can no longer be written. From then on, appended bytes stay in
	// memory and Durable() does not advance. The default prints "FATAL: ..." to standard error and
	// exits with status 1. A node should do just that, because only a restart can determine what is on
	// the disk.
	Fatal func(error)

	FS disk.FS // default disk.SystemFS

	streams func(Inspection) error // see Inspect

	without guard // precautions disabled by a test
	rebuild bool  // allow opening without a checkpoint; see rebuild.go
}

const (
	defaultSegmentSize = 64 << 20
	minSegmentSize     = 4 << 10
	maxSegmentSize     = 1 << 30
	defaultTailMemory  = 56 << 20
)

// withDefaults returns o with its defaults filled in, or a user-facing error if o is invalid.
func (o Options) withDefaults() (Options, error) {
	if o.Dir == "" {
		return o, errors.New("no data directory is given: set --data-dir")
	}
	if o.Sync > SyncOS {
		return o, fmt.Errorf("%v does not exist", o.Sync)
	}
	if o.SegmentSize == 0 {
		o.SegmentSize = defaultSegmentSize
	}
	if o.SegmentSize < minSegmentSize || o.SegmentSize > maxSegmentSize {
		return o, fmt.Errorf("segment size %d is not between %d and %d", o.SegmentSize, minSegmentSize, maxSegmentSize)
	}
	if o.TailMemory == 0 {
		o.TailMemory = defaultTailMemory
	}
	if o.Log == nil {
		o.Log = slog.Default()
	}
	if o.Fatal == nil {
		o.Fatal = func(err error) {
			fmt.Fprintln(os.Stderr, "FATAL:", err)
			os.Exit(1)
		}
	}
	if o.Space == nil {
		o.Space = func() {}
	}
	if o.FS == nil {
		o.FS = disk.SystemFS{}
	}
	return o, nil
}
