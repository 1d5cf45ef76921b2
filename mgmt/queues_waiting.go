package mgmt

import (
	"math"
	"slices"

	"amqpd/internal/policy"
	"amqpd/mgmt/jsonshape"
	"amqpd/mgmt/timeseries"
)

// waitingFields are a queue's fields for retries, delays, deduplication, groups, prepared messages and the disk.
// All but the two counts are omitted until they have something to say, which keeps a list of 50,000 plain queues short.
var waitingFields = omitIfQueueUnknown(slices.Concat(waitingLength(timeseries.Delayed), waitingLength(timeseries.Prepared), jsonshape.Of[*queueRow]{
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
	{"delayed_retry", (*queueRow).delayedRetry},
	{"next_delayed_at", func(q *queueRow) value { return unlessZero(q.now().NextDelayed) }},
	{"last_delayed_at", func(q *queueRow) value { return unlessZero(q.now().LastDelayed) }},
	{"message_groups", func(q *queueRow) value { return unlessZero(int64(q.now().Groups)) }},
}))

// settings returns what the queue's arguments and policies result in.
func (q *queueRow) settings() policy.Settings {
	kind, _ := policy.KindOf(q.def.Arguments)
	s, _ := policy.ResolveIn(q.shared.generation, kind, q.def.Arguments, &policy.Policy{Definition: q.now().EffectivePolicy}, nil)
	return s
}

// delayedRetry returns the retries in force, with their first and longest wait in ms.
func (q *queueRow) delayedRetry() value {
	r := q.settings().Retry
	if !r.On || r.Type == policy.RetryDisabled {
		return missing
	}
	return of(obj(m("type", str(r.Type.String())), m("min", integer(r.Min)), m("max", integer(r.Wait(math.MaxInt32, r.Type == policy.RetryFailed)))))
}

// waitingLength returns the fields of a number of waiting messages, and of its history.
func waitingLength(f timeseries.Metric) jsonshape.Of[*queueRow] {
	key, details := f.Keys()
	return jsonshape.Of[*queueRow]{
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
