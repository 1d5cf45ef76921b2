package mqtt

import (
	"errors"
	"fmt"
	"strings"

	"amqpd/amqp"
	"amqpd/protocol"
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

// refusal is an error for the client.
type refusal struct {
	why  reason
	text string
}

func (r *refusal) Error() string { return r.text }

func refuse(why reason, format string, args ...any) *refusal {
	return &refusal{why, fmt.Sprintf(format, args...)}
}

func malformed(text string) error { return &refusal{malformedPacket, text} }

func violation(text string) error { return &refusal{protocolError, text} }

// errClosed ends the handling of a packet if the connection was closed during a call to the broker.
var errClosed = errors.New("the connection is closed")

// refusalOf translates an error of the broker. It returns nil if the connection has ended.
func refusalOf(err error) *refusal {
	if r, ok := errors.AsType[*refusal](err); ok {
		return r
	}
	e, ok := errors.AsType[*amqp.Error](err)
	if !ok {
		return nil
	}
	r := &refusal{implementationError, e.Text}
	switch {
	case errors.Is(e, protocol.ErrTakenOver):
		r.why = sessionTakenOver
	case errors.Is(e, protocol.ErrSilent):
		r.why = keepAliveTimeout
	case errors.Is(e, protocol.ErrExpired):
		r.why = maximumConnectTime
	case e.Code == amqp.CodeAccessRefused:
		r.why = notAuthorized
	case e.Code == amqp.CodeConnectionForced && strings.HasSuffix(e.Text, "'shutdown'"):
		r.why = serverShuttingDown
	case e.Code == amqp.CodeConnectionForced:
		r.why = administrativeAction
	case e.Code == amqp.CodeResourceError, strings.Contains(e.Text, " limit ") && strings.Contains(e.Text, "reached"):
		r.why = quotaExceeded
	}
	return r
}

// hasCode reports whether err is the broker's error with that code.
func hasCode(err error, code uint16) bool {
	e, ok := errors.AsType[*amqp.Error](err)
	return ok && e.Code == code
}

// connackCode returns the code with which a CONNACK reports why. ok is false if that version has none.
func connackCode(version byte, why reason) (code byte, ok bool) {
	if why == serverShuttingDown || why == sessionTakenOver || why == administrativeAction || why == keepAliveTimeout ||
		why == implementationError {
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
