//go:build !linux

package steady

import "time"

// suspended returns 0, so that sleep is followed like a correction of the wall clock.
func suspended() time.Duration { return 0 }

// boot returns no ID, so that each start counts as a new boot.
func boot() (id string, uptime time.Duration) { return "", 0 }
