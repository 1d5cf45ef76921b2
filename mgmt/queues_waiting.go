package mgmt

import (
	"slices"

	"amqpd/mgmt/internal/history"
	"amqpd/mgmt/internal/shape"
)

// waitingFields are a queue's fields for retries, delays, deduplication, groups, prepared messages and the disk.
// All but the two counts are omitted until they have something to say, which keeps a list of 50,000 plain queues short.
var waitingFields = omitIfQueueUnknown(slices.Concat(waitingLength(history.Delayed), waitingLength(history.Prepared), shape.Of[*queueRow]{
	{"message_bytes_waiting", func(q *queueRow) value { return unlessZero(q.now().WaitingBytes) }},
	{"oldest_undecided_age", func(q *queueRow) value { return unlessZero(q.now().UndecidedAge.Milliseconds()) }},
	{"decisions_refused", func(q *queueRow) value { return unlessZero(int64(q.now().DecisionsRefused)) }},
	{"deduplication_keys", func(q *queueRow) value { return unlessZero(int64(q.now().Keys)) }},
	{"duplicates_dropped", func(q *queueRow) value { return unlessZero(int64(q.now().Duplicates)) }},
	{"read_error", func(q *queueRow) value {
		if q.now().ReadError == "" {
			return missing
		}
		return str(q.now().ReadError)
	}},
	{"message_groups", func(q *queueRow) value { return unlessZero(int64(q.now().Groups)) }},
}))

// waitingLength returns the fields of a number of waiting messages, and of its history.
func waitingLength(f history.Metric) shape.Of[*queueRow] {
	key, details := f.Keys()
	return shape.Of[*queueRow]{
		{key, func(q *queueRow) value {
			if q.isStream() {
				return missing
			}
			return integer(q.count(f))
		}},
		{details, func(q *queueRow) value {
			if q.count(f) == 0 && !q.now().read.HasHistory(f) {
				return missing
			}
			m := q.length(f)
			return m.Details()
		}},
	}
}

func unlessZero(n int64) value {
	if n == 0 {
		return missing
	}
	return integer(n)
}
