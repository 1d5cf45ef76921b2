package preview

import (
	"slices"

	"amqpd/broker"
	"amqpd/internal/importplan"
	"amqpd/policy"
)

// loss is one way in which a change costs replicas or messages. Objects with the same loss share a warning.
type loss struct {
	effect   Effect // DropsMessages, LosesReplicas or MayDropMessages
	from, to int    // replicas
	importplan.Risk
	deadLettered bool // the messages go to the queue's dead-letter exchange
	unknown      bool // the queue's leader has not said what it holds
}

var unknownContents = importplan.Contents{Messages: importplan.Unknown, Length: importplan.Unknown, Bytes: importplan.Unknown}

func (o *object) addLoss(l loss) {
	o.effects.addIf(true, l.effect)
	o.losses = append(o.losses, l)
}

// findLosses adds the losses of a queue to o.
func (p *Preview) findLosses(o *object, before, after *broker.QueueOutcome) {
	if after.Replicas < before.Replicas {
		o.addLoss(loss{effect: LosesReplicas, from: before.Replicas, to: after.Replicas})
	}
	was, is := &before.Settings, &after.Settings
	if refusesWhenFull(was) && dropsWhenFull(is) {
		o.addLoss(loss{effect: MayDropMessages, Risk: importplan.Risk{Key: "overflow"}, deadLettered: is.DeadLetter})
	}
	risks := risksOf(was, is, unknownContents)
	if len(risks) == 0 || p.change.Counts == nil { // so most previews never look at a queue's contents
		return
	}
	counts, known := p.change.Counts(before.Queue)
	contents := importplan.Contents{
		Messages: int64(counts.Messages()), Length: int64(counts.Ready + counts.Delayed + counts.Prepared), Bytes: counts.ReadyBytes + counts.WaitingBytes,
	}
	if known {
		risks = risksOf(was, is, contents)
	}
	for _, r := range risks {
		l := loss{effect: MayDropMessages, Risk: r, unknown: !known}
		limitsLength := r.Key == "max-length" || r.Key == "max-length-bytes"
		switch {
		case !known || !limitsLength:
		case is.Kind == policy.Stream: // retention removes only whole segments
			if contents.Bytes <= r.Limit {
				continue
			}
		case counts.Ready > 0: // a message that waits for its time is dropped only once it is ready
			l.effect, l.deadLettered = DropsMessages, is.DeadLetter
			if r.Key == "max-length" {
				o.dropped = min(int64(counts.Ready), contents.Length-r.Limit)
			}
		}
		o.addLoss(l)
	}
}

func hasLengthLimit(s *policy.Settings) bool {
	return s.Kind != policy.Stream && (s.MaxLength >= 0 || s.MaxBytes >= 0)
}

func refusesWhenFull(s *policy.Settings) bool {
	return hasLengthLimit(s) && s.Overflow != policy.DropHead
}

func dropsWhenFull(s *policy.Settings) bool {
	return hasLengthLimit(s) && s.Overflow == policy.DropHead
}

// risksOf leaves out the message TTL, because a new TTL applies only to messages that arrive afterwards.
// An empty queue still has the risks of dead-lettering, because they cost the messages that arrive afterwards.
func risksOf(was, is *policy.Settings, c importplan.Contents) []importplan.Risk {
	if c.Messages == 0 {
		return importplan.DeadLetterRisks(was, is)
	}
	return slices.DeleteFunc(importplan.Risks(was, is, c), func(r importplan.Risk) bool { return r.Key == "message-ttl" })
}
