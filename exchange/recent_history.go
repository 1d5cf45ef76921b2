package exchange

import (
	"math"

	"amqpd/amqp"
)

// An x-recent-history exchange routes like fanout. The caller stores and replays its messages; this
// file parses the argument and the header that control that.

const (
	argHistoryLength = "x-recent-history-length"
	headerNoStore    = "x-recent-history-no-store"

	defaultHistoryLength = 20
)

// HistoryLength returns the number of messages that an x-recent-history exchange with these arguments
// keeps (amqp-behaviour §3.5).
func HistoryLength(args amqp.Table) int {
	if v, ok := args.Get(argHistoryLength); ok {
		if n, ok := v.Int(); ok && n > 0 {
			return int(min(n, math.MaxInt))
		}
	}
	return defaultHistoryLength
}

// WantsHistory reports whether a message may be kept for replay, which it may unless
// x-recent-history-no-store is the boolean true. headers is an encoded table without its length
// prefix.
func WantsHistory(headers []byte) bool {
	v, _ := amqp.Lookup(headers, headerNoStore)
	no, _ := v.Bool()
	return !no
}

func checkHistoryLength(args amqp.Table) *amqp.Error {
	v, ok := args.Get(argHistoryLength)
	if !ok {
		return nil
	}
	if n, ok := v.Int(); ok && n > 0 {
		return nil
	}
	return errArgument("Invalid argument %s, 'x-recent-history-length' must be a positive integer", v.Term())
}
