package policy

import (
	"math"

	"amqpd/amqp"
)

// plain converts a value to the Go type that checks and settings use: int64 for every integer type,
// uint64 for a timestamp, string for a long string, bool or float64. Any other value is returned
// unchanged as an amqp.Value.
func plain(v amqp.Value) any {
	if n, ok := v.Int(); ok {
		return n
	}
	if s, ok := v.Str(); ok {
		return s
	}
	if b, ok := v.Bool(); ok {
		return b
	}
	if seconds, ok := v.Time(); ok {
		return seconds
	}
	if f, ok := v.Float(); ok {
		return f
	}
	return v
}

// numberOf returns the value of a finite number from plain or from a Definition. That includes a
// decimal, which is the only fraction that some clients can send.
func numberOf(v any) (n float64, ok bool) {
	switch v := v.(type) {
	case int64:
		return float64(v), true
	case float64:
		return v, !math.IsNaN(v) && !math.IsInf(v, 0)
	case amqp.Value:
		scale, unscaled, ok := v.Decimal()
		return float64(int32(unscaled)) / math.Pow10(int(scale)), ok
	}
	return 0, false
}
