package stomp

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"amqpd/amqp"
	"amqpd/internal/protocol/refusal"
)

// failure is what an ERROR frame says. The messages are RabbitMQ's where it has one.
type failure struct {
	message, detail string
	// harmless means that a correct client cannot avoid it, because a subscription may end while a frame for it is on its way.
	harmless bool
	origin   *amqp.Error // nil unless it is the broker's
}

func (f *failure) Error() string { return f.message + ": " + f.detail }

func fail(message, format string, args ...any) *failure {
	return &failure{message: message, detail: fmt.Sprintf(format, args...)}
}

func harmless(message, format string, args ...any) *failure {
	return &failure{message: message, detail: fmt.Sprintf(format, args...), harmless: true}
}

func malformed(why string) error { return &failure{message: "Malformed frame", detail: why} }

func tooLarge(what string, limit int) error {
	return fail("Frame too large", "%s the limit of %d bytes", what, limit)
}

func invalidHeader(format string, args ...any) error { return fail("Invalid header", format, args...) }

// failureOf converts an error of the broker.
func failureOf(e *amqp.Error) *failure {
	return &failure{message: strings.ToLower(amqp.CodeName(e.Code)), detail: amqp.CodeName(e.Code) + " - " + e.Text, origin: e}
}

// reasons has the reasons of the messages that do not mean an invalid request.
var reasons = map[string]refusal.Reason{
	"Malformed frame": refusal.ProtocolError, "Bad command": refusal.Unsupported, "Illegal command": refusal.ProtocolError,
	"Frame too large": refusal.TooLarge, "Version mismatch": refusal.Unsupported, "Bad CONNECT": refusal.UnknownUser,
	"Too many receipts": refusal.Limit, "Too many subscriptions": refusal.Limit, "Duplicated subscription identifier": refusal.ProtocolError,
}

// refusal returns f as it is counted.
func (f *failure) refusal() refusal.Refusal {
	switch {
	case f.origin != nil:
		return refusal.Of(f.origin)
	case f.harmless:
		return refusal.Refusal{Reason: refusal.Routine, Text: f.Error()}
	}
	return refusal.Refusal{Reason: cmp.Or(reasons[f.message], refusal.Invalid), Text: f.Error()}
}

// maxDetail limits the body of an ERROR, which may quote the client, in bytes.
const maxDetail = 1024

// append appends the ERROR frame. headers are further lines.
func (f *failure) append(b, headers []byte) []byte {
	detail := strings.ReplaceAll(amqp.Cut(f.detail, maxDetail), "\x00", "") + "\n"
	b = append(append(append(b, "ERROR\nmessage:"...), f.message...), "\ncontent-type:text/plain\nversion:1.0,1.1,1.2\n"...)
	b = strconv.AppendInt(append(append(b, headers...), "content-length:"...), int64(len(detail)), 10)
	return append(append(append(b, "\n\n"...), detail...), frameEnd...)
}
