package transport

import (
	"amqpd/internal/plumbing/disk"
	"amqpd/mirror"
)

var simUnreadable = disk.ErrUnreadable

func simPause(name string) bool { return mirror.SimPause(name) }

// SimBatchBytes takes the place of batchBytes when a batch is packed.
var SimBatchBytes = batchBytes
