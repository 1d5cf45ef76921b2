//go:build !linux

package cluster

import (
	"sync"
	"time"
)

// uptime is the state of systemUptime.
var uptime = struct {
	sync.Mutex
	read  time.Time
	total time.Duration
}{read: time.Now()}

// systemUptime advances by the monotonic clock or the wall clock, whichever has advanced more since
// the last call. The wall clock runs during suspension, and setting it forward only ends a lease
// early.
func systemUptime() time.Duration {
	uptime.Lock()
	defer uptime.Unlock()
	now := time.Now()
	step := now.Sub(uptime.read)
	if wall := now.Round(0).Sub(uptime.read); wall > step+clockJitter {
		step = wall
	}
	uptime.read, uptime.total = now, uptime.total+step
	return uptime.total
}
