package frame

import (
	"fmt"
	"strings"

	"amqpd/internal/message/amqp10"
)

// The error conditions.
const (
	InternalError      = "amqp:internal-error"
	NotFound           = "amqp:not-found"
	Unauthorized       = "amqp:unauthorized-access"
	DecodeError        = "amqp:decode-error"
	LimitExceeded      = "amqp:resource-limit-exceeded"
	NotAllowed         = "amqp:not-allowed"
	InvalidField       = "amqp:invalid-field"
	NotImplemented     = "amqp:not-implemented"
	Locked             = "amqp:resource-locked"
	PreconditionFailed = "amqp:precondition-failed"
	Deleted            = "amqp:resource-deleted"
	IllegalState       = "amqp:illegal-state"
	Forced             = "amqp:connection:forced"
	FramingError       = "amqp:connection:framing-error"
	HandleInUse        = "amqp:session:handle-in-use"
	UnattachedHandle   = "amqp:session:unattached-handle"
	CreditExceeded     = "amqp:link:transfer-limit-exceeded"
	MessageTooLarge    = "amqp:link:message-size-exceeded"
	UnknownTransaction = "amqp:transaction:unknown-id"
	RolledBack         = "amqp:transaction:rollback"
)

// Error is the error of a close, an end, a detach or a rejection.
type Error struct {
	Condition, Description string
	Info                   amqp10.Map // only written
	Origin                 error      // what it was translated from, or nil; not sent
}

// Errorf returns an error with a formatted description.
func Errorf(condition, format string, args ...any) *Error {
	return &Error{Condition: condition, Description: fmt.Sprintf(format, args...)}
}

func (e *Error) Error() string { return e.Condition + ": " + e.Description }

// maxDescription, in bytes, keeps a frame with an error within MinSize.
const maxDescription = 350

// Encode returns e as a field. e may be nil.
func (e *Error) Encode() amqp10.Encoded {
	if e == nil {
		return nil
	}
	description := strings.ToValidUTF8(e.Description[:min(len(e.Description), maxDescription)], "?")
	return Encode(KindError, amqp10.Symbol(e.Condition), description, e.Info)
}

// Cause reads a field that is an error or null.
func (f *Fields) Cause() *Error {
	var e Fields
	e.Reset(f.Encoded())
	if e.Kind != KindError {
		return nil
	}
	return &Error{Condition: e.Text(), Description: e.Text()}
}
