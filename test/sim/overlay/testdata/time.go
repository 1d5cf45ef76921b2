package time

import "runtime"

// inCallersProcess wraps the function of a timer, whose goroutine would otherwise belong to no process.
func inCallersProcess(f func()) func() {
	process := runtime.SimProcess()
	return func() {
		runtime.SimEnter(process)
		f()
	}
}
