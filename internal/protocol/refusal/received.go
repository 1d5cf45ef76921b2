package refusal

import (
	"regexp"

	"amqpd/amqp"
)

// Received sets the cause of an error that has arrived without one, from another broker or from a node of an earlier
// release, and returns e. AMQP 0-9-1 carries only a code and a text, so the text has to decide.
func Received(e *amqp.Error) *amqp.Error {
	for _, w := range wordings {
		if e.Cause == "" && e.Code == w.code && w.text.MatchString(e.Text) {
			e.Cause = w.cause
		}
	}
	return e
}

// wordings has texts of RabbitMQ and of amqpd's releases. Each pattern matches only the start or the end of a text,
// because the middle has names that a client has chosen.
var wordings = []struct {
	code  uint16
	cause amqp.Cause
	text  *regexp.Regexp
}{
	{amqp.CodeAccessRefused, amqp.CauseExclusive, regexp.MustCompile(`in exclusive use$`)},
	{amqp.CodeAccessRefused, amqp.CauseExpired, regexp.MustCompile(`the token has expired$`)},
	{amqp.CodeAccessRefused, amqp.CauseLoginBackend, regexp.MustCompile(`the login backend did not answer$`)},
	{amqp.CodeNotFound, amqp.CauseUnavailable, regexp.MustCompile(`^(home node|the node of|the queue's node|the queue has left|failed to perform)\b`)},
	{amqp.CodeNotFound, amqp.CauseUnavailable, regexp.MustCompile(`(by supervisor|failed to restart|too few replicas)$`)},
	{amqp.CodeResourceLocked, amqp.CauseUnsupported, regexp.MustCompile(`^cannot obtain access to locked`)},
	{amqp.CodePreconditionFailed, amqp.CauseInequivalent, regexp.MustCompile(`^inequivalent arg`)},
	{amqp.CodePreconditionFailed, amqp.CauseUnknownTag, regexp.MustCompile(`^unknown delivery tag`)},
	{amqp.CodePreconditionFailed, amqp.CauseConsumerTimeout, regexp.MustCompile(`^delivery acknowledgement on channel`)},
	{amqp.CodePreconditionFailed, amqp.CauseLimit, regexp.MustCompile(`(is reached|browsers already)$`)},
	{amqp.CodePreconditionFailed, amqp.CauseCondition, regexp.MustCompile(`(in use|not empty|dead letters to deliver|changed concurrently)$`)},
	{amqp.CodePreconditionFailed, amqp.CauseNacked, regexp.MustCompile(`^(partial tx completion|the transaction is rolled back)`)},
	{amqp.CodePreconditionFailed, amqp.CauseUnavailable, regexp.MustCompile(`too few of its nodes$`)},
	{amqp.CodeInternalError, amqp.CauseUnavailable, regexp.MustCompile(`^.`)}, // a crash has no text
}
