package mqtt

import (
	"cmp"
	"errors"
	"fmt"

	"amqpd/amqp"
	"amqpd/internal/protocol"
	"amqpd/internal/protocol/refusal"
)

// reason is a reason code of version 5.
type reason byte

const (
	success               reason = 0x00
	noMatchingSubscribers reason = 0x10
	noSubscriptionExisted reason = 0x11
	unspecifiedError      reason = 0x80
	malformedPacket       reason = 0x81
	protocolError         reason = 0x82
	implementationError   reason = 0x83
	unsupportedVersion    reason = 0x84
	invalidClientID       reason = 0x85
	badCredentials        reason = 0x86
	notAuthorized         reason = 0x87
	serverUnavailable     reason = 0x88
	serverBusy            reason = 0x89
	serverShuttingDown    reason = 0x8B
	badAuthMethod         reason = 0x8C
	keepAliveTimeout      reason = 0x8D
	sessionTakenOver      reason = 0x8E
	invalidFilter         reason = 0x8F
	invalidTopic          reason = 0x90
	packetIDNotFound      reason = 0x92
	invalidTopicAlias     reason = 0x94
	packetTooLarge        reason = 0x95
	quotaExceeded         reason = 0x97
	administrativeAction  reason = 0x98
	maximumConnectTime    reason = 0xA0
)

// denial is an error for the client.
type denial struct {
	why    reason
	text   string
	origin *amqp.Error // nil unless it is the broker's
}

func (r *denial) Error() string { return r.text }

func refuse(why reason, format string, args ...any) *denial {
	return &denial{why: why, text: fmt.Sprintf(format, args...)}
}

func malformed(text string) error { return &denial{why: malformedPacket, text: text} }

func violation(text string) error { return &denial{why: protocolError, text: text} }

// errClosed ends the handling of a packet if the connection was closed during a call to the broker.
var errClosed = errors.New("the connection is closed")

// denialOf translates an error of the broker. It returns nil if the connection has ended.
func denialOf(err error) *denial {
	if r, ok := errors.AsType[*denial](err); ok {
		return r
	}
	e, ok := errors.AsType[*amqp.Error](err)
	if !ok {
		return nil
	}
	r := &denial{implementationError, e.Text, e}
	switch {
	case errors.Is(e, protocol.ErrTakenOver):
		r.why = sessionTakenOver
	case errors.Is(e, protocol.ErrSilent):
		r.why = keepAliveTimeout
	case e.Cause == amqp.CauseExpired:
		r.why = maximumConnectTime
	case isForbidden(e):
		r.why = notAuthorized
	case e.Code == amqp.CodeAccessRefused:
		r.why = serverBusy
	case e.Cause == amqp.CauseShutdown:
		r.why = serverShuttingDown
	case e.Code == amqp.CodeConnectionForced:
		r.why = administrativeAction
	case e.Code == amqp.CodeResourceError, e.Cause == amqp.CauseLimit:
		r.why = quotaExceeded
	}
	return r
}

// countedAs has the reasons of the codec's own errors, except for violations of the protocol.
var countedAs = map[reason]refusal.Reason{
	unspecifiedError: refusal.QueueGone, unsupportedVersion: refusal.Unsupported, badCredentials: refusal.UnknownUser,
	badAuthMethod: refusal.Mechanism, invalidClientID: refusal.Invalid, invalidFilter: refusal.Invalid, invalidTopic: refusal.Invalid,
	packetTooLarge: refusal.TooLarge, quotaExceeded: refusal.Limit, notAuthorized: refusal.Permission,
}

// count counts an error, whether or not the client's version can tell it.
func (c *conn) count(r *denial) {
	switch {
	case r.origin != nil:
		refusal.Report(c.broker, refusal.Of(r.origin))
	case r.why == implementationError: // it follows a nack, which the broker has counted
	case !c.greeted && r.why == protocolError:
		refusal.Report(c.broker, refusal.New(refusal.WrongProtocol, "the client did not begin with a CONNECT of MQTT"))
	default:
		refusal.Report(c.broker, refusal.New(cmp.Or(countedAs[r.why], refusal.ProtocolError), r.text))
	}
}

// hasCode reports whether err is the broker's error with that code.
func hasCode(err error, code uint16) bool {
	e, ok := errors.AsType[*amqp.Error](err)
	return ok && e.Code == code
}

// isForbidden reports whether err refuses access for good, unlike an expired token or a login backend that is down.
func isForbidden(err error) bool {
	return hasCode(err, amqp.CodeAccessRefused) && !refusal.IsTemporary(err)
}

// connackCode returns the code with which a CONNACK reports why. ok is false if that version has none.
func connackCode(version byte, why reason) (code byte, ok bool) {
	if why == serverShuttingDown || why == sessionTakenOver || why == administrativeAction || why == keepAliveTimeout ||
		why == implementationError || why == serverBusy || why == maximumConnectTime {
		why = serverUnavailable
	}
	if version == version5 {
		return byte(why), true
	}
	code, ok = returnCodes[why]
	return code, ok
}

// returnCodes has the CONNACK codes of the versions before 5.
var returnCodes = map[reason]byte{
	unsupportedVersion: 1, invalidClientID: 2, serverUnavailable: 3, badCredentials: 4, notAuthorized: 5, quotaExceeded: 5,
}
