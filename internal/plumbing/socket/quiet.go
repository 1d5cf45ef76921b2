package socket

import (
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// quietBytes is the most data for which a call is quiet.
	quietBytes = 16 << 10
	// quietPeriod is how long Read lets the runtime's monitor sleep.
	quietPeriod = 20 * time.Millisecond
	// quietReads is the number of reads in a period from which its timer pays.
	quietReads = 8
)

// quietGate allows quiet reads only while a timer is pending, at which the monitor wakes.
type quietGate struct {
	open   atomic.Bool
	period atomic.Int64 // the one in which reads are counted
	reads  atomic.Int32
}

var clientReads quietGate

// allows counts a read, and reports whether it may be quiet. The one that starts the timer may not, because the monitor must
// wake to see that timer.
func (g *quietGate) allows() bool {
	if g.open.Load() {
		return true
	}
	period := time.Now().UnixNano() / int64(quietPeriod)
	if g.period.Swap(period) != period {
		g.reads.Store(0)
	}
	if g.reads.Add(1) == quietReads {
		g.open.Store(true)
		time.AfterFunc(quietPeriod, func() { g.open.Store(false) })
	}
	return false
}

// Read is syscall.Read for a client's socket. It is quiet while the process reads often, and leaves the monitor asleep for at
// most quietPeriod.
func Read(fd int, p []byte) (int, error) {
	if clientReads.allows() {
		return readQuietly(fd, p)
	}
	return syscall.Read(fd, p)
}

// writeOne is syscall.Write for a socket.
func writeOne(fd int, p []byte) (int, error) {
	if len(p) <= quietBytes {
		return writeQuietly(fd, p)
	}
	return syscall.Write(fd, p)
}
