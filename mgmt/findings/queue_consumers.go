package findings

import (
	"cmp"
	"fmt"
	"time"

	"amqpd/internal/broker"
)

const (
	// A loop needs loopReturns returns of one message over at least loopSpan. It ends with that message, or when
	// loopGaps of its intervals and loopQuiet have passed without a return.
	loopReturns = 4
	loopSpan    = 3 * time.Second
	loopGaps    = 3
	loopQuiet   = time.Minute

	largeBody = 1 << 20 // bytes
	hoardings = 3       // successive consumers
	hoard     = 100     // unacknowledged messages per consumer
	longHold  = 5 * time.Minute

	// Consumers that leave with their hoards less than deploymentGap apart make the finding a warning.
	deploymentGap = 2 * time.Minute
)

// isLooping reports whether clients keep returning one message. The redelivered flag is no evidence of that, because a
// failover sets it on thousands of messages that nobody has seen.
func (q *Queue) isLooping() bool {
	l := q.Loop
	if l == nil || l.Returns < loopReturns || elapsed(l.First, l.Last) < loopSpan {
		return false
	}
	return q.since(l.Last) < max(loopQuiet, loopGaps*time.Duration(l.Gap)*time.Millisecond)
}

func redelivery(q *Queue) *Finding {
	if !q.isLooping() {
		return nil
	}
	l := q.Loop
	summary := "Redelivery loop: one message was returned at least " + plural(l.Returns, "time") + " in " + duration(elapsed(l.First, l.Last))
	bounded := (q.Kind == "quorum" && q.DeliveryLimit >= 0) || q.settings().DeliveryLimit >= 0 || q.settings().Retry.On
	f := kindRedelivery.found(either(bounded, Warning, Critical), "", "").showing("consumers")
	f.naming("consumer", l.By, func(consumer string) (string, string) {
		cause := either(l.Closed, "Its consumer’s channel or connection ends before the message is acknowledged.", "A consumer requeues it.")
		return summary, cause + " Check the log of " + consumer + ", which returned it last, and look for the redelivered message on the Messages page. " +
			either(bounded, "The queue’s retries or delivery limit apply.", q.loopRemedy())
	})
	if l.Closed {
		f.Related = append(f.Related, q.refusalsBeside(l.User)...)
	}
	if l.Size >= largeBody {
		f.Related = append(f.Related, Fact{Text: "The message has " + size(int64(l.Size)) + ". Some clients limit the size that they accept."})
	}
	if q.Ready > minBacklog {
		f.Related = append(f.Related, Fact{Text: plural(q.Ready, "message") + " wait in the queue."})
	}
	return f
}

// hoardingGap returns the mean time between consumers that take many messages and leave with them, and whether that
// goes on. It ends as a loop does.
func (q *Queue) hoardingGap() (gap time.Duration, lasts bool) {
	h := q.Hoarding
	if h == nil || h.Times < hoardings || q.Messages() < hoard {
		return 0, false
	}
	gap = elapsed(h.First, h.Last) / time.Duration(h.Times-1)
	return gap, q.since(h.Last) < max(loopQuiet, loopGaps*gap)
}

// isHoarded reports whether such consumers leave more often than deployments explain.
func (q *Queue) isHoarded() bool {
	gap, lasts := q.hoardingGap()
	return lasts && gap < deploymentGap
}

func unlimitedPrefetch(q *Queue) *Finding {
	_, lasts := q.hoardingGap()
	if !lasts || q.isLooping() {
		return nil
	}
	h := q.Hoarding
	summary := fmt.Sprintf("Consumers without a prefetch limit left %d times in %s, the last with %s",
		h.Times, duration(elapsed(h.First, h.Last)), plural(h.Held, "unacknowledged message"))
	f := kindUnlimited.found(either(q.isHoarded(), Warning, Info), "", "").showing("consumers")
	f.naming("consumer", h.By, func(consumer string) (string, string) {
		return summary, "Set a prefetch limit in " + consumer + ", and check its log. It gets far more than it finishes, which can exhaust its memory."
	})
	f.Related = q.refusalsBeside(q.LastConsumerUser)
	return f
}

// ignoredPrefetch skips temporary queues, because a consumer of replies often shares the channel of a worker.
func ignoredPrefetch(q *Queue) *Finding {
	if q.IgnoredPrefetch == 0 || q.Exclusive || q.AutoDelete {
		return nil
	}
	return kindIgnored.found(Info, "The prefetch limit has no effect on "+plural(q.IgnoredPrefetch, "consumer")+" with automatic acknowledgement (no-ack)",
		"If the limit should apply, consume with manual acknowledgements.").showing("consumers")
}

// isStuck reports whether all clients that hold messages are overdue. The queue's leader judges that, by each client's
// usual time for a job.
func (q *Queue) isStuck() bool { return q.since(q.StuckAt) > 0 }

func stuck(q *Queue) *Finding {
	f := stuckHolders(q)
	if f != nil && q.WithoutHeartbeats > 0 && !q.Disturbed {
		f.Related = []Fact{{Text: "Heartbeats are off for " + plural(q.WithoutHeartbeats, "consumer") +
			", so the node cannot tell a hung client from a connection that the network has dropped. Turn them on."}}
	}
	return f
}

// linkHoldsAdvice is for a shovel or a federation link, which would only reconnect if its connection were closed.
const linkHoldsAdvice = "A link holds its messages while its destination is down or full, or has asked it to wait with Retry-After. " +
	"The page Links of the broker that runs the link says why."

func stuckHolders(q *Queue) *Finding {
	if !q.isStuck() || q.Stale {
		return nil
	}
	noProgress := plural(q.Unacked, "message") + " unacknowledged, and no progress"
	if q.Disturbed {
		return kindStuck.found(Warning, noProgress, "A node has an alarm or does not answer. That can hold up acknowledgements, so look at it first.")
	}
	kind, advice := kindStuck, "Closing a client’s connection requeues its messages."
	if q.Consumers > 0 && q.Ready == 0 && q.Unacked >= hoard*q.Consumers {
		kind, advice = kindHeld, "A consumer that never acknowledges keeps receiving messages. A prefetch limit caps how many it holds."
	}
	h := q.Holders
	if h == nil || h.SilentSince == 0 {
		return kind.found(Warning, noProgress, "The clients that hold them are overdue, so check their logs. "+advice).showing("holders")
	}
	role, client, others := "consumer", h.Worst, h.Consumers-1+min(h.Gotten, 1)
	if h.Consumers == 0 {
		role, client, others = "client", h.Getter, 0
	}
	checkOne, checkAll := "Check its log. "+advice, "Check their logs. "+advice
	if broker.IsLinkName(client.Name) {
		checkOne = linkHoldsAdvice
		checkAll += " " + linkHoldsAdvice
	}
	silence := " acknowledged nothing for " + duration(q.since(h.SilentSince))
	holding := plural(q.Unacked, "message") + either(h.Consumers == 0, " from basic.get", "") +
		either(q.Ready == 0, "", ", and "+count(q.Ready)+either(q.Ready == 1, " waits", " wait"))
	return kind.found(Warning, "", "").showing("holders").naming(role, client, func(who string) (string, string) {
		if others > 0 {
			return sentence(who) + " and " + plural(others, "other") + " have" + silence + ". They hold " + holding, checkAll
		}
		return sentence(who) + " has" + silence + ". It holds " + holding, checkOne
	})
}

func slowConsumer(q *Queue) *Finding {
	if (q.SlowConsumers == 0 && q.since(q.ForgottenAt) == 0) || q.isStuck() || q.Stale || q.Disturbed || q.isRecent(q.TookOver) {
		return nil
	}
	const advice = "No other consumer gets the messages that it holds. Closing its connection requeues them, and a lower prefetch leaves it fewer."
	f, h := kindSlow.found(Warning, "", ""), cmp.Or(q.Holders, &broker.Holders{})
	switch held := q.since(q.Oldest.Unacked); {
	case q.SlowConsumers > 0:
		summary := fmt.Sprintf("%d of %s hung or far slower than the fastest", q.SlowConsumers, plural(q.Consumers, "consumer"))
		return f.showing("slowest").naming("consumer", h.Worst, func(consumer string) (string, string) {
			return summary, "Check " + consumer + either(q.SlowConsumers > 1, " first. ", ". ") + advice
		})
	case held >= longHold:
		return f.showing("slowest").naming("consumer", h.Worst, func(consumer string) (string, string) {
			return sentence(consumer) + " has held a message for " + duration(held), advice
		})
	}
	return f.showing("getters").naming("client", h.Getter, func(client string) (string, string) {
		return sentence(client) + " does not settle what it took with basic.get", advice
	})
}
