package findings

import (
	"time"

	"amqpd/internal/broker"
)

const (
	// A client rejects everything once it has rejected minRejections messages over rejectionSpan. That ends as a
	// redelivery loop does.
	minRejections = 20
	rejectionSpan = 15 * time.Second
	// A queue's counts start anew with each leader. So if no message has been acknowledged yet, the work may still have
	// succeeded before, and rejections become a warning when they have lasted for lastingRejections.
	lastingRejections = 2 * time.Minute
)

// rejecters returns the longest run of rejections that is worth reporting, or nil, and the number of such runs.
func (q *Queue) rejecters() (longest *broker.RejectionRun, runs int) {
	for i := range q.Rejections {
		r := &q.Rejections[i]
		span := elapsed(r.First, r.Last)
		if r.Rejected < minRejections || span < rejectionSpan {
			continue
		}
		if q.since(r.Last) >= max(loopQuiet, loopGaps*span/time.Duration(r.Rejected)) {
			continue
		}
		if longest == nil || r.Rejected > longest.Rejected {
			longest = r
		}
		runs++
	}
	return longest, runs
}

// rejecting finds a consumer that fails at every message, although the queue loses none: they go to a dead-letter queue,
// or come back. If they are lost or one of them loops, that rule names the consumer instead.
func rejecting(q *Queue) *Finding {
	r, runs := q.rejecters()
	if r == nil || q.isLooping() {
		return nil
	}
	if _, reason := q.loss(); (reason == "rejected" || reason == "delivery_limit") && !q.MissingDLX {
		return nil
	}
	span := elapsed(r.First, r.Last)
	worse := q.Stats[broker.Ack] > 0 || span >= lastingRejections || q.settings().Health != ""
	fate := "The queue has no dead-letter exchange, so the messages are lost."
	switch {
	case r.Requeued:
		fate = "It requeues the messages."
	case q.MissingDLX:
		fate = "The queue’s dead-letter exchange does not exist."
	case q.settings().DeadLetter:
		fate = "The messages are dead-lettered. Once the consumer works again, you can redrive them on the Messages page of the dead-letter queue."
	}
	f := kindRejecting.found(q.unlessRelaxed(either(worse, Warning, Info)), "", "").showing("consumers")
	return f.naming("consumer", r.By, func(consumer string) (string, string) {
		return sentence(consumer) + describeRun(r), "Check its log" + either(runs > 1, ", and those of the other consumers that do the same. ", ". ") + fate
	})
}

// describeRun returns the rest of a sentence that begins with the client.
func describeRun(r *broker.RejectionRun) string {
	span := duration(elapsed(r.First, r.Last))
	if r.Acked == 0 {
		return " has rejected every message for " + span + ", " + count(r.Rejected) + " in all"
	}
	return " has rejected " + count(r.Rejected) + " of its " + count(r.Rejected+r.Acked) + " messages in " + span
}

// nameRejecter adds the client whose rejections the queue loses to a finding about that loss.
func (q *Queue) nameRejecter(f *Finding, reason string) {
	summary, advice := f.Summary, f.Advice
	if r, _ := q.rejecters(); r != nil {
		f.naming("consumer", r.By, func(consumer string) (string, string) {
			return summary, sentence(consumer) + describeRun(r) + ". " + advice
		})
	} else if reason == "rejected" && q.LastRejecter.User != "" {
		f.naming("consumer", q.LastRejecter, func(consumer string) (string, string) {
			return summary, "The latest was rejected by " + consumer + ". " + advice
		})
	}
}
