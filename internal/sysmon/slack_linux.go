//go:build amd64 || arm64

package sysmon

import (
	"os"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// slackSignal is a real-time signal that nothing else uses. Without CAP_SYS_NICE, a thread can only change its own timer
// slack, and the monitor runs no code of ours except a signal handler.
const slackSignal = 48

// slackHandler is the address of that handler, which is in assembly because it runs outside any goroutine. It sets its
// thread's timer slack to the value that came with the signal.
var slackHandler uintptr

// action is the kernel's struct sigaction.
type action struct {
	handler, flags, restorer, mask uintptr
}

// signalInfo is the kernel's siginfo_t for a queued signal.
type signalInfo struct {
	signal, errno, code int32
	_                   [3]int32
	value               int64 // at offset 24, where the handler reads it
	_                   [96]byte
}

// installHandler reports whether slackSignal has its handler. It keeps the runtime's flags, mask and restorer.
var installHandler = sync.OnceValue(func() bool {
	const (
		maskBytes = 8
		needed    = 0x08000004 // SA_ONSTACK, since a goroutine's stack may be too small, and SA_SIGINFO
	)
	var a action
	_, _, errno := unix.RawSyscall6(unix.SYS_RT_SIGACTION, slackSignal, 0, uintptr(unsafe.Pointer(&a)), maskBytes, 0, 0)
	if errno != 0 || a.flags&needed != needed {
		return false
	}
	a.handler = slackHandler
	_, _, errno = unix.RawSyscall6(unix.SYS_RT_SIGACTION, slackSignal, uintptr(unsafe.Pointer(&a)), 0, maskBytes, 0, 0)
	return errno == 0
})

// setSlack lets the kernel end the sleeps of a thread up to slack late. It takes effect when that thread next runs.
func setSlack(id int, slack time.Duration) {
	const queued = -1 // SI_QUEUE
	if !installHandler() {
		return
	}
	info := signalInfo{signal: slackSignal, code: queued, value: slack.Nanoseconds()}
	_, _, _ = unix.RawSyscall6(unix.SYS_RT_TGSIGQUEUEINFO, uintptr(os.Getpid()), uintptr(id), slackSignal, uintptr(unsafe.Pointer(&info)), 0, 0)
}
