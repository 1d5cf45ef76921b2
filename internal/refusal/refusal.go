package refusal

import (
	"cmp"
	"errors"
	"regexp"
	"strings"

	"amqpd/amqp"
	"amqpd/protocol"
)

// Refusal is an error that a client gets.
type Refusal struct {
	Reason       Reason
	Kind, Object string // as in Row; Kind must not come from the client
	Text         string
	Cause        string // a clause with what the node knows beyond Text, or ""; it must not come from the client
	Count        uint64 // of the messages that it is for; 0 counts as 1
}

// Counter is an extra of the broker's protocol.Conn.
type Counter interface{ Refused(Refusal) }

// Report counts a refusal that a codec is about to send. The rules for calling c apply. A connection that is not open
// counts only its first, so a codec need not know that the broker has counted a failed Login or Open.
func Report(c protocol.Conn, r Refusal) {
	switch c := c.(type) {
	case Counter:
		c.Refused(r)
	case interface{ Unwrap() protocol.Conn }:
		Report(c.Unwrap(), r)
	}
}

// New returns a refusal whose object is the first that its text names.
func New(reason Reason, text string) Refusal {
	r := Refusal{Reason: reason, Text: text}
	if found := namedObject.FindStringSubmatch(amqp.Cut(text, 4*maxText)); found != nil {
		r.Kind, r.Object = strings.Clone(found[1]), found[2]
	}
	return r
}

var (
	namedObject = regexp.MustCompile(`\b(queue|exchange|stream|vhost) '(.*?)'(?:[ :,.]|$)`)
	quotedName  = regexp.MustCompile(` '.*?'(?:[ :,.]|$)`)
)

// Of describes an error of the broker.
func Of(e *amqp.Error) Refusal {
	text := amqp.CodeName(e.Code)
	if e.Text != "" {
		text += " - " + e.Text
	}
	reason := reasonOf(e)
	if reason == ProtocolError { // its text may quote a body
		return Refusal{Reason: reason, Text: text}
	}
	return New(reason, text)
}

// IsTemporary reports whether err is an error of the broker after which the client should return.
func IsTemporary(err error) bool {
	e, is := errors.AsType[*amqp.Error](err)
	return is && reasonOf(e).Traits().Temporary
}

func reasonOf(e *amqp.Error) Reason {
	switch {
	case e == protocol.ErrSilent:
		return Heartbeats
	case e == protocol.ErrTakenOver:
		return TakenOver
	case e.Cause == amqp.CauseLimit:
		return Limit
	case e.Code == amqp.CodeInternalError && e.Text != "": // the cluster has not committed a change
		return Unavailable
	case e.Code == amqp.CodeAccessRefused && strings.HasPrefix(e.Text, "access to topic "):
		return topicReason(e.Text)
	}
	wording := quotedName.ReplaceAllString(amqp.Cut(e.Text, 4*maxText), " ")
	code := codes[e.Code]
	for _, p := range code.phrases {
		if strings.Contains(wording, p.words) {
			return p.reason
		}
	}
	if e.Code == amqp.CodeNotFound && (e.ID() == amqp.MethodQueueDeclare || e.ID() == amqp.MethodExchangeDeclare) {
		return Absent
	}
	return cmp.Or(code.otherwise, ProtocolError)
}

// topicReason reads only the end of the text that refuses a topic, because a topic may have any length and any words.
func topicReason(text string) Reason {
	switch {
	case strings.HasSuffix(text, "': the login backend did not answer"):
		return LoginBackend
	case strings.HasSuffix(text, "': the token has expired"):
		return Expired
	}
	return Permission
}

type phrase struct {
	words  string
	reason Reason
}

// codes has the reasons for each reply code; the first phrase that occurs wins. The wording has to decide, because the
// error of a queue on another node arrives as a code and a text.
var codes = map[uint16]struct {
	otherwise Reason
	phrases   []phrase
}{
	amqp.CodeConnectionForced: {Operator, []phrase{
		{"broker forced connection closure", Shutdown}, {"was unreachable", Unavailable}, {"did not complete a handover", ConsumerTimeout},
		{"low on memory, which", Limit}, {"stalled in a large message", Limit},
	}},
	amqp.CodeAccessRefused: {Permission, []phrase{
		{"in exclusive use", Locked}, {"token has expired", Expired}, {"backend did not", LoginBackend}, {"publish to internal", Invalid},
	}},
	amqp.CodeResourceLocked: {Locked, []phrase{{"not supported", Unsupported}}},
	amqp.CodeNotFound:       {NotFound, []phrase{{"node", Unavailable}, {"not available", Unavailable}, {"was deleted", QueueGone}}},
	amqp.CodePreconditionFailed: {Invalid, []phrase{
		{"inequivalent", Inequivalent}, {"unknown delivery tag", UnknownTag}, {"acknowledgement on channel", ConsumerTimeout},
		{"is larger than", TooLarge}, {"is reached", Limit}, {"upgraded", Unsupported},
		{"in use", Routine}, {"not empty", Routine}, {"has dead letters", Routine}, {"already exists", Routine}, {"changed concurrently", Routine},
		{"partial tx completion", Nacked}, {"is rolled back", Nacked}, {"was nacked", Nacked},
		{"too few", Unavailable}, {"is on node", Unavailable}, {"is down", Unavailable}, {"try again", Busy},
	}},
	amqp.CodeNotAllowed: {Invalid, []phrase{
		{"not found", NotFound}, {"reached", Limit}, {"secret was refused", Login}, {"backend did not", LoginBackend},
		{"refused for user", Permission}, {"witness", Unsupported},
	}},
	amqp.CodeFrameError:     {ProtocolError, []phrase{{"<<>>: {frame_too_large", TooLarge}}},
	amqp.CodeCommandInvalid: {otherwise: Invalid},
	amqp.CodeResourceError:  {otherwise: Limit},
	amqp.CodeNotImplemented: {otherwise: Unsupported},
	amqp.CodeInternalError:  {otherwise: Internal},
}
