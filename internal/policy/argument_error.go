package policy

import (
	"strings"

	"amqpd/amqp"
)

// ArgumentError reports an invalid argument to a client. The checks do not know the queue or exchange
// concerned, so its name is supplied when the text is rendered.
type ArgumentError struct {
	Arg   string // name of the argument
	Tail  string // text after "invalid arg … for …: "
	Whole string // complete text, if it has another form; may contain {arg} and {res}
	Code  uint16 // reply code: 406, or 541 where RabbitMQ's channel crashes
}

// Text returns the reply text without the name of the reply code. resource is in RabbitMQ's form, for
// example "queue 'q1' in vhost '/'". For code 541 the text is empty, and the client gets a bare
// "INTERNAL_ERROR" with IDs 0/0 (amqp-behaviour §0.2, §4.4).
func (e *ArgumentError) Text(resource string) string {
	if e.Code == amqp.CodeInternalError {
		return ""
	}
	return e.render(resource)
}

func (e *ArgumentError) render(resource string) string {
	if e.Whole != "" {
		return strings.NewReplacer("{arg}", e.Arg, "{res}", resource).Replace(e.Whole)
	}
	return "invalid arg '" + e.Arg + "' for " + resource + ": " + e.Tail
}

// Error returns the text for logs, where the context identifies the resource.
func (e *ArgumentError) Error() string { return e.render("the resource") }
