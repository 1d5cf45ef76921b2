package budget

import "sync/atomic"

// least is the size in bytes below which Fit reduces nothing. A limit that low only serves to raise an alarm.
const least = 1 << 20

var processLimit atomic.Uint64

// SetLimit sets the memory limit of the process, in bytes. 0 means no limit.
func SetLimit(limit uint64) { processLimit.Store(limit) }

// Fit returns usual, a size in bytes, or 1/share of the memory limit if that is less.
func Fit(usual int, share uint64) int {
	if limit := processLimit.Load(); limit > 0 {
		return int(min(uint64(usual), max(limit/share, least)))
	}
	return usual
}
