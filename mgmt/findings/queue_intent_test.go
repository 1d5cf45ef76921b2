package findings

import (
	"strings"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/broker"
	"amqpd/internal/policy"
)

func attended(q *Queue) { q.Attended = func(uint64) bool { return true } }

func health(value string) change {
	return func(q *Queue) { q.EffectivePolicy = policy.Definition{"health": value} }
}

func TestQueue_WarnsOfAChangeForTheWorse(t *testing.T) {
	named := func(name string) change { return func(q *Queue) { q.Name = name } }
	one := func(q *Queue) { q.Ready = 1 }
	fed := func(q *Queue) { q.Published, q.KeepsGrowing = 10, true }
	batches := func(size, seconds int64) change {
		return func(q *Queue) {
			q.GrowsInBatches = GrowsInBatches(&q.QueueCounts, func(step int64) int64 { return step / seconds * size })
		}
	}
	taken := func(q *Queue) { q.Stats[broker.DeliverGet], q.Stats[broker.Ack] = 500, 500 }
	dropping := func(q *Queue) {
		q.Discards = &broker.Discards{All: broker.DiscardCounts{0, 50}, Lost: 50, ByReason: [6]float64{0, 50}, At: noon}
	}
	limited, ttl := argument("x-max-length", amqp.Long(1000)), argument("x-message-ttl", amqp.Long(60_000))
	rejects := argument("x-overflow", amqp.LongStr("reject-publish"))
	for name, c := range map[string]struct {
		queue *Queue
		want  string // the kinds that are more than notices
	}{
		"parked letters":         {queueWith(waiting), ""},
		"parked after a redrive": {queueWith(waiting, taken), ""},
		"a trickle of letters":   {queueWith(waiting, batches(1, 60)), ""},
		"a ring buffer":          {queueWith(waiting, limited, dropping), ""},
		"a ring buffer fills":    {queueWith(fed, limited, func(q *Queue) { q.Ready = 950 }), ""},
		"a buffer with a TTL":    {queueWith(waiting, fed, ttl, expired), ""},
		"a retry queue":          {queueWith(waiting, fed, ttl, deadLetters), ""},
		"a last value":           {queueWith(one, attended, dropping, argument("x-max-length", amqp.Long(1))), ""},
		"a late reply":           {queueWith(one, attended, named("reply.0b5e7c1a-93f2")), ""},
		"unread results":         {queueWith(waiting, attended, named("0b5e7c1a-93f2"), argument("x-expires", amqp.Long(9000))), ""},
		"an offline device":      {queueWith(waiting, attended, limited, dropping, named("mqtt-subscription-1qos1")), ""},
		"a nightly batch":        {queueWith(waiting, fed, attended, health("relaxed")), ""},
		"a sampling consumer":    {queueWith(overloaded, limited, dropping, health("relaxed")), ""},

		"lost workers":           {queueWith(one, attended), "no_consumers"},
		"a lost poller":          {queueWith(one, taken, func(q *Queue) { q.Stats[broker.GetEmpty] = 50 }), "no_consumers"},
		"a tenant's lost worker": {queueWith(waiting, attended, named("jobs.0b5e7c1a-93f2")), "no_consumers"},
		"never deployed":         {queueWith(waiting, fed), "no_consumers"},
		"fed by a timer":         {queueWith(waiting, batches(500, 600)), "no_consumers"},
		"watched dead letters":   {queueWith(one, health("strict")), "no_consumers"},
		"work overflows":         {queueWith(waiting, attended, limited, dropping), "queue_full losing no_consumers"},
		"publishers are refused": {queueWith(waiting, limited, rejects, health("relaxed")), "queue_full"},
		"soon refused":           {queueWith(limited, rejects, func(q *Queue) { q.Ready = 950 }), "queue_nearly_full"},
		"a batch hangs":          {queueWith(served, overdue, health("relaxed")), "stuck"},
	} {
		var kinds []string
		problems := map[string]bool{}
		for _, f := range c.queue.Findings() {
			if f.Severity != Info {
				kinds = append(kinds, f.Code)
				problems[f.Problem()] = true
			}
		}
		if got := strings.Join(kinds, " "); got != c.want || len(problems) > 1 {
			t.Errorf("%s: got %q as %d problems, want %q", name, got, len(problems), c.want)
		}
	}
}
