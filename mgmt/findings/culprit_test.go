package findings

import (
	"strings"
	"testing"
	"time"

	"amqpd/internal/broker"
)

var billing = broker.ClientIdentity{User: "shop", Name: "billing", Host: "10.0.0.7"}

func holding(h broker.Holders) change {
	h.SilentSince = earlier(2 * time.Minute)
	return func(q *Queue) { q.Holders = &h }
}

func rejectsAll(q *Queue) {
	q.Stats[broker.Ack] = 60
	q.Rejections = []broker.RejectionRun{{By: billing, Rejected: 240, First: earlier(time.Minute), Last: noon}}
}

func polled(ago time.Duration) change {
	return func(q *Queue) {
		q.Stats[broker.GetEmpty], q.Stats[broker.DeliverGet] = minPolls, 500
		q.Polling = &broker.Polling{Emptied: earlier(ago), Interval: 20_000, By: billing}
	}
}

func TestQueue_NamesTheClientOnlyToThoseWhoMaySeeIt(t *testing.T) {
	one := holding(broker.Holders{Consumers: 1, Worst: billing})
	lost := func(q *Queue) {
		q.Discards = &broker.Discards{Lost: 50, At: noon}
		q.Discards.ByReason[2], q.LastRejecter = 50, billing
	}
	const who = `“billing” \(user “shop”\)`
	for want, q := range map[string]*Queue{
		"stuck: The consumer " + who + " has acknowledged nothing for 2 min. It holds 8 messages, and 1,000 wait": queueWith(served, overdue, one),
		"stuck: The consumer " + who + " and 7 others have":                                                       queueWith(served, overdue, holding(broker.Holders{Consumers: 8, Worst: billing})),
		"stuck: The client " + who + " .* from basic.get":                                                         queueWith(served, overdue, holding(broker.Holders{Gotten: 8, Getter: billing})),
		"held: The consumer " + who:                                                                               queueWith(overdue, one, func(q *Queue) { q.Consumers, q.Unacked = 1, 500 }),
		"slow_consumer: .*Check the consumer " + who:                                                              queueWith(served, oneSlow, one),
		"redelivery: .*" + who:                                                                                    queueWith(served, looping, func(q *Queue) { q.Loop.By, q.Loop.User = billing, "shop" }),
		"unlimited_prefetch: .*Set a prefetch limit in the consumer " + who:                                       queueWith(waiting, hoarded, func(q *Queue) { q.Hoarding.By = billing }),
		"warning rejecting: The consumer " + who + " has rejected every message for 1 min":                        queueWith(served, deadLetters, rejectsAll),
		"losing: .*" + who + " has rejected every":                                                                queueWith(served, lost, rejectsAll),
		"losing: .*The latest was rejected by the consumer " + who:                                                queueWith(served, lost),
		"no consumers. Check that the job " + who + " runs":                                                       queueWith(waiting, polled(61*time.Second)),
		"no consumers. Start the consumer " + who + ". It left 2 min ago. .*mute": queueWith(waiting, func(q *Queue) {
			q.ConsumerLeft, q.LastConsumer, q.LastConsumerUser = earlier(2*time.Minute), billing, "shop"
		}),
	} {
		list := q.Findings()
		wantFindings(t, list, want)
		for viewer, sees := range map[*Viewer]bool{{User: "shop"}: true, {User: "mo", Monitor: true}: true, {User: "bank"}: false} {
			f := viewer.Redact(&list[0])
			text := f.Summary + f.Advice
			for _, fact := range f.Related {
				text += fact.Text
			}
			if strings.Contains(text, "billing") != sees || strings.Contains(text, "shop") != sees {
				t.Errorf("%s reads: %s", viewer.User, text)
			}
		}
	}
}

func TestQueue_AStuckLinkIsNotAdvisedToBeClosed(t *testing.T) {
	shovel := holding(broker.Holders{Consumers: 1, Worst: broker.ClientIdentity{User: "shop", Name: "Shovel hook"}})
	list := queueWith(served, overdue, shovel).Findings()
	wantFindings(t, list, "stuck: The consumer “Shovel hook”.*Retry-After.*Links")
	if strings.Contains(list[0].Advice, "Closing") {
		t.Errorf("the advice is: %s", list[0].Advice)
	}
}

func TestQueue_RejectionsWarnIfTheyAreAChangeThatLasts(t *testing.T) {
	run := func(edit func(*broker.RejectionRun)) change { return func(q *Queue) { edit(&q.Rejections[0]) } }
	neverAcked := func(q *Queue) { q.Stats[broker.Ack] = 0 }
	for name, c := range map[string]struct {
		changes []change
		want    string
	}{
		"nearly all":      {[]change{run(func(r *broker.RejectionRun) { r.Acked = 9 })}, "^warning rejecting: .*240 of its 249 messages"},
		"one bad batch":   {[]change{run(func(r *broker.RejectionRun) { r.First = earlier(time.Second) })}, ""},
		"a few retries":   {[]change{run(func(r *broker.RejectionRun) { r.Rejected = 6 })}, ""},
		"it has ended":    {[]change{func(q *Queue) { q.Now += 60_000 }}, ""},
		"intended":        {[]change{health("relaxed")}, "^info rejecting"},
		"from the start":  {[]change{neverAcked}, "^info rejecting"},
		"since a restart": {[]change{neverAcked, run(func(r *broker.RejectionRun) { r.First = earlier(2 * time.Minute) })}, "^warning rejecting"},
	} {
		t.Run(name, func(t *testing.T) {
			q := queueWith(append([]change{served, deadLetters, rejectsAll}, c.changes...)...)
			wantFindings(t, q.Findings(), either(c.want == "", nil, []string{c.want})...)
		})
	}
}
