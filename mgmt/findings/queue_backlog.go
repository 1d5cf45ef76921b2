package findings

import (
	"cmp"
	"time"

	"amqpd/queue"
)

const (
	minGrowth  = 0.5 // messages per second
	minBacklog = 100 // messages, below which growth is noise
	longWait   = time.Hour
	lateExpiry = 5 * time.Second
	ttlJitter  = 30 * time.Second // by which the TTLs of retries may differ on purpose
	longLag    = 2 * time.Minute

	undecidedTimeouts = 3 // after which an undecided message is a finding
)

// isExpiryBlocked reports whether a message should have been dead-lettered, but is behind one with a longer TTL.
func (q *Queue) isExpiryBlocked() bool {
	return q.since(q.BlockedExpiry) >= lateExpiry && q.HeadExpiry > q.Now && q.settings().DeadLetter
}

func expiryBlocked(q *Queue) *Finding {
	if !q.isExpiryBlocked() {
		return nil
	}
	summary := "A message expired " + duration(q.since(q.BlockedExpiry)) + " ago, but waits behind one that expires in " + duration(elapsed(q.Now, q.HeadExpiry))
	return kindExpiryBlocked.found(either(elapsed(q.BlockedExpiry, q.HeadExpiry) > ttlJitter, Warning, Info), summary,
		"A message is dead-lettered only at the head of its queue. Use one queue for each TTL, or a delayed exchange.")
}

func noConsumers(q *Queue) *Finding {
	if q.Ready == 0 || q.isServed() || q.isStuck() || q.isLooping() || q.isHoarded() || q.isRecovered() {
		return nil
	}
	if q.HeadExpiry != 0 && q.settings().DeadLetter && !q.expectsConsumers() { // the messages leave without a consumer
		return nil
	}
	f := kindNoConsumers.found(Warning, plural(q.Ready, "message")+" and no consumers", "")
	f.atRest = q.Published < minGrowth && q.ConsumerLeft == 0
	if q.ConsumerLeft != 0 {
		left := "Its last consumer had the user " + quoted(q.LastConsumerUser) + ", and left " + duration(q.since(q.ConsumerLeft)) + " ago."
		f.Related = append(f.Related, Fact{Text: left, User: q.LastConsumerUser})
		f.Related = append(f.Related, q.reconnection()...)
	}
	if q.HeadExpiry == 0 && q.settings().MessageTTL > 0 {
		f.Related = append(f.Related, Fact{Text: "The first message does not expire: the queue’s TTL applies only to messages that arrived after it was set."})
	}
	f.Related = append(f.Related, q.refusalsBeside(q.LastConsumerUser)...)
	f.mayBeAbandoned = !q.mayBeUnused() && !q.isRecent(q.TookOver)
	severity, advice := q.withoutConsumers()
	f.Severity, f.Advice = severity, advice
	if severity != Info && q.expectsConsumers() {
		q.adviseRestart(f)
	}
	if f.Severity != Info {
		f.Clients = either(q.Unacked > 0, "holders", "publishers")
	}
	return f
}

// adviseRestart begins the advice with the client that has stopped taking the queue's messages, as far as that is known.
func (q *Queue) adviseRestart(f *Finding) {
	summary, rest := f.Summary, f.Advice
	switch polled := q.Polling; {
	case polled != nil && polled.Emptied > q.ConsumerLeft:
		f.naming("job", polled.By, func(job string) (string, string) {
			return summary, "Check that " + job + " runs and keeps up. It last emptied the queue with basic.get " + duration(q.since(polled.Emptied)) + " ago. " + rest
		})
	case q.ConsumerLeft != 0:
		f.naming("consumer", q.LastConsumer, func(consumer string) (string, string) {
			return summary, "Start " + consumer + ". It left " + duration(q.since(q.ConsumerLeft)) + " ago. " + rest
		})
	case q.hadConsumer():
		f.Advice = "Start the queue’s consumers. It has had some, and all have left. " + rest
	default:
		f.Advice = "Start a consumer. " + rest
	}
}

// ifIntended says how to end a warning about a backlog that is meant to wait.
func (q *Queue) ifIntended() string {
	return "If the messages are meant to wait, mute this finding, or set health to relaxed. " + q.whereToSetKeys()
}

// withoutConsumers judges a queue whose messages nobody takes. If it expects consumers, adviseRestart completes the advice.
func (q *Queue) withoutConsumers() (_ Severity, advice string) {
	switch expected := q.expectsConsumers(); {
	case expected && q.isRecent(q.TookOver):
		return Info, "The queue has just changed its leader, so its consumers may still be reconnecting."
	case q.settings().Health != "":
		return q.ifExpected(Warning), "They wait until a client consumes them. The queue’s policy sets health to " + q.settings().Health + "."
	case expected:
		return Warning, q.ifIntended()
	case q.pilesUp():
		return Warning, "The queue keeps growing and has no limit or TTL, so it will fill the disk. Start a consumer, or limit its length. " + q.ifIntended()
	case q.isSession():
		return Info, "They wait for an MQTT client that is offline."
	case q.hadConsumer():
		return Info, "They wait until a client consumes them."
	}
	return Info, "No consumer has been seen on this queue. If they are dead letters, inspect and redrive them on the console’s Messages page, or with amqpd queue peek and redrive."
}

func growing(q *Queue) *Finding {
	// Messages that come back, fall due or are inherited lengthen the queue too, but not for long.
	growth := min(q.Growth, q.Published-q.Delivered)
	midJob := q.Acked == 0 && growth <= float64(q.Unacked) // the end of long jobs may make up for it
	if growth <= minGrowth || q.Ready <= minBacklog || !q.isServed() || q.isPolled() || midJob || q.backlogHasOtherCause() {
		return nil
	}
	rates := "Consumers take " + rate(q.Delivered) + " of " + rate(q.Published) + ". "
	return kindGrowing.found(q.unlessRelaxed(Warning), "The backlog grows by "+rate(growth), rates+q.backlogAdvice()).showing("publishers")
}

// backlogHasOtherCause reports whether a failover or another finding explains a backlog.
func (q *Queue) backlogHasOtherCause() bool {
	return q.Stale || q.cannotDeliver() || q.isStuck() || q.isLooping() || q.isHoarded() || q.isRecent(q.TookOver)
}

// backlogAdvice says what keeps the consumers from taking more. It asks for more of them only if they could work.
func (q *Queue) backlogAdvice() string {
	switch {
	case q.adviceOnBrake() != "":
		return q.adviceOnBrake()
	case q.isRecent(q.ConsumerLeft):
		return "A consumer has just left, so this may pass."
	case q.Consumers > 0 && q.Delivered == 0 && q.Unacked == 0:
		return "They hold no message either. Check their selectors and credit, and that they read from their sockets."
	case q.SingleActive:
		return "It has a single active consumer, so only one of " + count(q.Consumers) + " may work. Make that one faster, or split the queue."
	case q.ExclusiveTag != "" || q.Exclusive:
		return "Only one client may consume from it. Make that one faster."
	case q.Groups > 0 && q.Groups <= q.Consumers:
		return "The messages are in " + plural(q.Groups, "group") + ", and each goes to one consumer at a time. Make them faster, or use more groups."
	case q.SlowConsumers > 0:
		return "Look at the slow consumers first."
	case !q.KeepsGrowing:
		return "So far it may be a burst."
	}
	return "Add consumers, raise their prefetch, or make them faster."
}

func oldMessages(q *Queue) *Finding {
	age := q.since(q.Oldest.Message)
	if age < longWait || q.Consumers == 0 || q.backlogHasOtherCause() {
		return nil
	}
	return kindOld.found(q.unlessRelaxed(Warning), "The oldest message has waited "+duration(age),
		cmp.Or(q.adviceOnBrake(), "The consumers are behind, still work on it, or always find a higher priority. Look at it on the Messages page.")).showing("consumers")
}

func undecided(q *Queue) *Finding {
	if q.UndecidedAge == 0 {
		return nil
	}
	timeout := either(q.settings().PrepareTimeout > 0, q.settings().PrepareTimeout, queue.DefaultPrepareTimeout)
	if q.UndecidedAge.Milliseconds() <= undecidedTimeouts*timeout {
		return nil
	}
	advice := either(q.settings().HasCheckExchange,
		"Nobody answers the queue’s questions. Check the application that consumes from the check exchange.",
		"The queue has no check exchange, so it asks nobody. Publish the decision, or set a check exchange. "+q.whereToSetKeys())
	return kindUndecided.found(Warning, "A prepared message has had no decision for "+duration(q.UndecidedAge),
		advice+" The Messages page shows its ID, and can decide it.").showing("publishers")
}

func streamLag(q *Queue) *Finding {
	lag := q.since(q.Oldest.Unread)
	if lag < longLag {
		return nil
	}
	return kindLag.found(q.unlessRelaxed(Warning), "The group "+quoted(q.SlowestGroup)+" is "+duration(lag)+" behind",
		"Start its consumer or make it faster, before retention removes what it has not read. Resetting its offset skips the backlog.")
}
