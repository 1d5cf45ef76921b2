package policy

import "amqpd/amqp"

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
