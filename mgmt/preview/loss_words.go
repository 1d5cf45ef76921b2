package preview

import (
	"fmt"

	"amqpd/internal/definitions/importplan"
	"amqpd/internal/policy"
)

// sentence describes a loss of the objects in g.
func (l *loss) sentence(g *group) string {
	one := g.size() == 1
	its, it := either(one, "its", "their"), either(one, "it", "they")
	if l.effect == LosesReplicas {
		text := fmt.Sprintf("%s will lose %d of %s %d replicas", g, l.from-l.to, its, l.from)
		return text + either(l.to == 1, ", and will no longer survive the loss of a node.", ".")
	}
	if l.shovel != "" {
		return l.backlogSentence(g)
	}
	subject, text := g.String(), ""
	if g.exchanges > 0 {
		subject = either(one, "The exchange ", "The exchanges ") + subject
	}
	switch l.Key {
	case "message-ttl": // only beside a rate, because a new TTL spares the messages that are there
		text = slowedExpiry(l.Risk, g.messages, one)
	case "max-length", "max-length-bytes":
		text = l.excess(g) + fmt.Sprintf(", because %s will be %s", l.Key, count(l.Limit))
		if l.Slowed.Key != "" {
			text = fmt.Sprintf("will %s %s oldest messages if publishers exceed %s until %s %s is reached. With overflow=reject-publish, %s would refuse new ones instead",
				verb(l.Fate), its, slowing(l.Slowed), l.Key, count(l.Limit), it)
		}
	case importplan.KeyWaitingLetters:
		text = fmt.Sprintf("%s %s that %s still waiting for delivery", either(l.effect == DropsMessages, "will at once discard", "may discard"),
			Plural(g.messages, "dead letter"), either(g.messages == 1, "is", "are"))
	case "expires":
		text = fmt.Sprintf("will be deleted with %s messages once %s unused for %v", its, either(one, "it is", "they are"), millis(l.Limit))
	case "delivery-limit":
		text = fmt.Sprintf("will give up on messages that are requeued more than %s", Plural(l.Limit, "time"))
	case "max-age":
		text = fmt.Sprintf("may drop messages that are older than %v", millis(l.Limit))
	case "overflow":
		text = fmt.Sprintf("will %s %s oldest messages when full, instead of refusing new ones", verb(l.Fate), its)
	case "dead-letter-exchange":
		text = fmt.Sprintf("will lose %s dead-letter exchange, so %s will drop messages that are rejected or expire", its, it)
	case "dead-letter-strategy":
		text = "will no longer dead-letter at least once, so dead letters can be lost"
	case importplan.KeyDeadLetterRoute:
		text = routeLoss(l.Fate)
	case "alternate-exchange":
		text = fmt.Sprintf("will lose %s alternate exchange, so %s will drop messages that match no binding", its, it)
	case importplan.KeyAlternateRoute:
		return fmt.Sprintf("%s %s drop messages that match no binding. %s", subject, either(l.Fate.Drops(), "will", "may"), obstruction("alternate exchange", l.Fate, missingAfter))
	case importplan.KeyDelayedRoute:
		text = fmt.Sprintf("may drop the delayed messages that wait in %s, because a binding on their way is removed", either(one, "it", "them"))
	default:
		text = "may lose messages because of " + l.Key
	}
	return subject + " " + text + "." + explained(l.Fate, missingAfter) + either(l.unknown, " What "+either(one, "the queue holds", "the queues hold")+" is not known now.", "")
}

// excess says which messages a length limit removes from the queues in g.
func (l *loss) excess(g *group) string {
	one := g.size() == 1
	oldest, inAll := either(one, "its", "their")+" oldest messages", either(one, "", " in all")
	switch {
	case l.effect == DropsMessages && g.messages > 0:
		return fmt.Sprintf("will %s %s%s at once", verb(l.Fate), Plural(g.messages, "message"), inAll)
	case l.effect == DropsMessages:
		return fmt.Sprintf("will %s %s at once", verb(l.Fate), oldest)
	case g.messages > 0:
		return fmt.Sprintf("may later %s up to %s%s, when unacknowledged messages return or delayed messages become due", verb(l.Fate), Plural(g.messages, "message"), inAll)
	}
	return fmt.Sprintf("may %s %s", verb(l.Fate), oldest)
}

// slowedExpiry is the predicate for queues whose rate keeps messages until they expire. messages is 0 if their number is not known.
func slowedExpiry(r importplan.Risk, messages int64, oneQueue bool) string {
	loss := "may " + verb(r.Fate) + " part of a backlog"
	if messages > 0 {
		loss = "will " + verb(r.Fate) + " at least " + Plural(messages, "message") + either(oneQueue, "", " in all")
	}
	return fmt.Sprintf("%s, because %s delivers only %s within the message-ttl of %s", loss, slowing(r.Slowed), Plural(r.Slowed.Within(r.Limit), "message"), millis(r.Limit))
}

// slowing names a rate.
func slowing(s importplan.Slowing) string {
	return either(s.Key == policy.RateKey, "the ", "a key’s ") + s.Key + " of " + s.Rate.String()
}

// verb says what a queue does with the messages that it gives up.
func verb(f importplan.Fate) string { return either(f.Drops(), "drop", "dead-letter") }

// routeLoss is the predicate for a queue whose dead letters no longer reach another queue.
func routeLoss(f importplan.Fate) string {
	if f.Kept {
		return "will keep dead letters that cannot be delivered, and may fill up with them"
	}
	return either(f.Drops(), "will", "may") + " drop messages that are rejected or expire"
}

// The words for a missing exchange. The preview of a change describes the time after the change, which may delete the exchange.
const (
	missingNow   = "does not exist"
	missingAfter = "will not exist after this change"
)

// explained returns the sentences, each after a space, that say why dead letters will not be safe. It returns "" if they will.
func explained(f importplan.Fate, missing string) (text string) {
	if f.Kind >= importplan.SomeKeys {
		text = " " + obstruction("dead-letter exchange", f, missing)
	}
	switch {
	case f.TargetFull:
		text += fmt.Sprintf(" The dead letters go to %s, which has no room for all of them, so messages will be lost there.", quoted(f.Target))
	case f.Target != "":
		text += fmt.Sprintf(" The dead letters go to %s, which may not keep them (%s).", quoted(f.Target), f.TargetKey)
	}
	return text
}

// obstruction says why not all messages get past the exchange of a fate.
func obstruction(role string, f importplan.Fate, missing string) string {
	name := "The " + role + " " + quoted(either(f.Exchange == "", "amq.default", f.Exchange))
	switch f.Kind {
	case importplan.NoExchange:
		return name + " " + missing + "."
	case importplan.NoQueue:
		return name + " routes them to no other queue."
	}
	return name + " routes each by its own routing key or headers, and " + either(f.Kept, "cannot deliver", "drops") + " those that match no other queue."
}
