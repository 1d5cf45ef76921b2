package stomp

import (
	"fmt"
	"strconv"
	"strings"

	"amqpd/amqp"
)

// failure is what an ERROR frame says. The messages are RabbitMQ's where it has one.
type failure struct {
	message, detail string
	// harmless means that the connection stays open. The standard closes it after every ERROR, but a correct client
	// cannot avoid these, because a subscription may end while a frame for it is on its way.
	harmless bool
}

func (f *failure) Error() string { return f.message + ": " + f.detail }

func fail(message, format string, args ...any) *failure {
	return &failure{message: message, detail: fmt.Sprintf(format, args...)}
}

func harmless(message, format string, args ...any) *failure {
	return &failure{message, fmt.Sprintf(format, args...), true}
}

func malformed(why string) error { return &failure{message: "Malformed frame", detail: why} }

func tooLarge(what string, limit int) error {
	return fail("Frame too large", "%s the limit of %d bytes", what, limit)
}

func invalidHeader(format string, args ...any) error { return fail("Invalid header", format, args...) }

// failureOf converts an error of the broker.
func failureOf(e *amqp.Error) *failure {
	return &failure{message: strings.ToLower(amqp.CodeName(e.Code)), detail: amqp.CodeName(e.Code) + " - " + e.Text}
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
