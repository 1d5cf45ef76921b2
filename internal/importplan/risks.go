package importplan

import "amqpd/policy"

// Contents is what a queue holds. Each number may be Unknown.
type Contents struct {
	Messages      int64
	Length, Bytes int64 // the messages and body bytes that count against max-length and max-length-bytes
}

// Risk is a changed setting that can cost a queue messages.
type Risk struct {
	Key   string // as in a policy
	Limit int64  // the new value, in milliseconds for a time; 0 for the two keys of dead-lettering
}

// Risks returns the reasons why messages that were safe with one set of settings may not be with another. The ages and
// delivery counts of the messages are not known, so any lower limit on those counts.
func Risks(was, is *policy.Settings, c Contents) (risks []Risk) {
	if c.Messages == 0 {
		return nil
	}
	add := func(applies bool, key string, limit int64) {
		if applies {
			risks = append(risks, Risk{key, limit})
		}
	}
	overflows := func(old, limit, used int64) bool {
		return dropsHead(is) && limit >= 0 && used > limit && (lower(old, limit) || !dropsHead(was))
	}
	add(overflows(was.MaxLength, is.MaxLength, c.Length), "max-length", is.MaxLength)
	add(overflows(was.MaxBytes, is.MaxBytes, c.Bytes), "max-length-bytes", is.MaxBytes)
	add(is.Kind == policy.Stream && lower(was.MaxBytes, is.MaxBytes), "max-length-bytes", is.MaxBytes)
	add(lower(was.MaxAge, is.MaxAge), "max-age", is.MaxAge)
	add(lower(was.MessageTTL, is.MessageTTL), "message-ttl", is.MessageTTL)
	add(lower(was.Expires, is.Expires), "expires", is.Expires)
	add(lower(was.DeliveryLimit, is.DeliveryLimit), "delivery-limit", is.DeliveryLimit)
	return append(risks, DeadLetterRisks(was, is)...)
}

// DeadLetterRisks returns those Risks that take away a queue's dead-lettering, or weaken it. They also cost the messages
// that arrive later, so they do not depend on what the queue holds.
func DeadLetterRisks(was, is *policy.Settings) []Risk {
	switch {
	case was.DeadLetter && !is.DeadLetter:
		return []Risk{{Key: "dead-letter-exchange"}}
	case was.AtLeastOnce() && is.DeadLetter && !is.AtLeastOnce():
		return []Risk{{Key: "dead-letter-strategy"}}
	}
	return nil
}

// dropsHead reports whether a queue removes its oldest messages when it exceeds a limit on its length.
func dropsHead(s *policy.Settings) bool {
	return s.Kind != policy.Stream && s.Overflow == policy.DropHead
}

// lower reports whether a limit is new or has become lower. A negative one is no limit.
func lower(was, is int64) bool { return is >= 0 && (was < 0 || is < was) }
