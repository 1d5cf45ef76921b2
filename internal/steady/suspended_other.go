//go:build !linux

package steady

import "time"

// suspended returns 0, so that sleep is followed like a correction of the wall clock.
func suspended() time.Duration { return 0 }
