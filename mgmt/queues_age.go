package mgmt

import (
	"time"

	"amqpd/internal/broker"
	"amqpd/mgmt/jsonshape"
)

// ageFields say how long a queue's messages have waited. They are amqpd extensions.
var ageFields = omitIfQueueUnknown(jsonshape.Of[*queueRow]{
	{"oldest_message_age_seconds", func(q *queueRow) value { return ageOf(q.now().Oldest.Message) }},
	{"oldest_unacked_age_seconds", func(q *queueRow) value { return ageOf(q.now().Oldest.Unacked) }},
	{"time_to_delivery", func(q *queueRow) value { return quantiles(q.now().Waits.ToDelivery) }},
	{"time_to_ack", func(q *queueRow) value { return quantiles(q.now().Waits.ToAck) }},
	{"slow_consumers", func(q *queueRow) value { return unlessZero(int64(q.now().SlowConsumers)) }},
	{"stuck", func(q *queueRow) value { return onlyTrue(broker.SecondsSince(q.now().StuckAt) > 0) }},
	{"delivery_overdue", func(q *queueRow) value { return onlyTrue(broker.SecondsSince(q.now().ForgottenAt) > 0) }},
	{"slowest_group", func(q *queueRow) value {
		v := q.now()
		if v.Oldest.Unread == 0 {
			return missing
		}
		return of(obj(m("name", str(v.SlowestGroup)), m("lag_seconds", ageOf(v.Oldest.Unread))))
	}},
})

// ageOf returns the whole seconds since a time of broker.Oldest.
func ageOf(at int64) value { return integer(int64(broker.SecondsSince(at))) }

// quantiles returns a waiting time, or missing if no message has had one recently.
func quantiles(q broker.Quantiles) value {
	if !q.Known {
		return missing
	}
	return of(obj(m("median_seconds", jsonshape.Float(float64(q.Median)/1000)), m("p95_seconds", jsonshape.Float(float64(q.P95)/1000))))
}

// lagHistory returns the past lag of the groups of the path's stream by name, if the query asks for it.
func (c *call) lagHistory(groups []broker.StreamGroup) value {
	q, err := c.stream()
	if err != nil || c.query("history") != "true" {
		return missing
	}
	var all object
	for _, g := range groups {
		var points []value
		c.s.broker.LagHistory(q.ID, g.Name, func(at int64, messages uint64, behind time.Duration) {
			points = append(points, of(obj(m("timestamp", integer(at)), m("lag", integer(messages)), m("lag_seconds", jsonshape.Float(behind.Seconds())))))
		})
		if points != nil {
			all = append(all, m(g.Name, list(points...)))
		}
	}
	return of(all)
}
