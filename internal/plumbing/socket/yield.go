package socket

import (
	"os"
	"sync"
	"syscall"
	"time"
)

// turnstile is a pipe that is used only for its events.
type turnstile struct {
	out  syscall.RawConn
	in   *os.File
	step func(fd uintptr) bool // pass, bound once

	// Guarded by yielding.
	written bool
	token   [1]byte
}

// theTurnstile returns nil if the pipe could not be made.
var theTurnstile = sync.OnceValue(func() *turnstile {
	out, in, err := os.Pipe()
	if err != nil {
		return nil
	}
	t := &turnstile{in: in}
	t.out, _ = out.SyscallConn() // fails only for a nil file
	t.step = t.pass
	return t
})

// PrepareYield opens the files that Yield needs. A server calls it at the start, because it may have none to spare
// under load.
func PrepareYield() { theTurnstile() }

// pass makes the pipe readable and asks to wait for that. The second call empties the pipe.
func (t *turnstile) pass(fd uintptr) (done bool) {
	if t.written = !t.written; t.written {
		_, err := t.in.Write(t.token[:])
		t.written = err == nil
		return err != nil
	}
	_, _ = syscall.Read(int(fd), t.token[:])
	return true
}

// yielding is held by the caller of Yield that uses the turnstile.
var yielding = make(chan struct{}, 1)

// yieldMax limits the wait for the turnstile, because on an overloaded node each pass takes a round of all sockets.
const yieldMax = 100 * time.Millisecond

// Yield lets the goroutines run whose sockets have become ready. The runtime looks for those only when a processor has
// nothing else to do, or else every 10 ms, so runtime.Gosched does not help them. Yield waits for an event of its own
// instead, which the runtime finds together with theirs. Callers pass one at a time and in order, so that the runtime
// looks at the sockets between any two of them.
func Yield() {
	select {
	case yielding <- struct{}{}:
	default:
		select {
		case yielding <- struct{}{}:
		case <-time.After(yieldMax):
			return
		}
	}
	defer func() { <-yielding }()
	if t := theTurnstile(); t != nil {
		_ = t.out.Read(t.step)
	}
}
