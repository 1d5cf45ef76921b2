package policy

import "math"

// Retry says how long a returned message waits before it is delivered again. The zero value means no retries.
type Retry struct {
	On         bool    // Min is set
	Min        int64   // ms before the first retry
	Max        int64   // longest wait in ms; 0 means the default
	Multiplier float64 // 0 means that the wait grows by Min
	Type       RetryType
}

// RetryType says which returns wait.
type RetryType uint8

// The values of x-delayed-retry-type.
const (
	RetryAll      RetryType = iota
	RetryFailed             // basic.reject, or a channel that ends
	RetryReturned           // basic.nack, basic.recover, or an outcome of AMQP 1.0 without a failure
	RetryDisabled
)

// String returns the value of x-delayed-retry-type for t.
func (t RetryType) String() string { return retryTypes[t] }

// defaultRetryMax is the longest wait, in ms, of a retry with a multiplier and no maximum.
const defaultRetryMax = 24 * 60 * 60 * 1000

// Wait returns the wait in ms after a message's latest return, given the number of its returns, and whether the
// latest one was a failure. It is 0 if that return does not wait.
func (r *Retry) Wait(returns int, failed bool) int64 {
	if !r.On || r.Type == RetryDisabled || r.Type == RetryFailed && !failed || r.Type == RetryReturned && failed {
		return 0
	}
	wait, longest := float64(r.Min)*float64(returns), r.Min
	if r.Multiplier > 0 && r.Min > 0 {
		wait, longest = float64(r.Min)*math.Pow(r.Multiplier, float64(returns-1)), max(r.Min, defaultRetryMax)
	}
	if r.Max > 0 {
		longest = r.Max
	}
	return int64(min(wait, float64(longest)))
}
