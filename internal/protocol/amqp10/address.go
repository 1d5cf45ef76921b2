package amqp10

import (
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"amqpd/amqp"
	"amqpd/internal/protocol/amqp10/frame"
)

const (
	managementAddress = "/management"
	topicExchange     = "amq.topic"
	replyPrefix       = "amq.rabbitmq.reply-to."
)

// jmsKind says what a bare name is, if the client has said so.
type jmsKind uint8

const (
	notJMS jmsKind = iota
	jmsQueue
	jmsTopic
)

func kindOf(t *frame.Terminus) jmsKind {
	switch {
	case has(t, "topic") || has(t, "temporary-topic"):
		return jmsTopic
	case has(t, "queue"):
		return jmsQueue
	}
	return notJMS
}

func has(t *frame.Terminus, capability string) bool {
	return slices.Contains(t.Capabilities, capability)
}

// address is a parsed address. That of a queue has the default exchange, and the queue's name as its key.
type address struct {
	exchange, key string
	kind          jmsKind
	v1            bool
	declares      bool // a missing queue is created
	bySubject     bool // each message's subject is its key
}

func (a *address) isQueue() bool { return a.exchange == "" && !a.bySubject }

// parseAddress reads an address of either version.
func (o *Options) parseAddress(text string, kind jmsKind) (address, error) {
	a, valid := splitAddress(text, kind)
	a.kind = kind
	switch {
	case !valid || !isName(a.exchange) || !isName(a.key) || a.isQueue() && a.key == "":
		return a, frame.Errorf(frame.InvalidField, "'%s' is no address such as /queues/NAME or /exchanges/NAME/KEY", text)
	case a.v1 && o.NoAddressV1:
		return a, frame.Errorf(frame.InvalidField, "'%s' is an address of version 1, which this node does not permit", text)
	}
	return a, nil
}

func isName(s string) bool {
	return len(s) <= amqp.MaxShortString && utf8.ValidString(s) && !strings.ContainsAny(s, "\r\n")
}

func splitAddress(text string, kind jmsKind) (_ address, valid bool) {
	if !strings.HasPrefix(text, "/") {
		if kind == jmsTopic {
			return address{exchange: topicExchange, key: text, v1: true}, text != ""
		}
		return address{key: text, v1: true, declares: true}, true
	}
	parts := strings.SplitN(text[1:], "/", 4)
	v2 := parts[0] == "queues" || parts[0] == "exchanges"
	for i, part := range parts {
		var err error
		if !v2 {
			parts[i] = strings.ReplaceAll(part, "%2F", "/")
		} else if parts[i], err = url.PathUnescape(part); err != nil {
			return address{}, false
		}
	}
	n := len(parts)
	parts = append(parts, "", "")
	switch parts[0] {
	case "queues":
		return address{key: parts[1]}, n == 2
	case "exchanges":
		return address{exchange: parts[1], key: parts[2]}, n <= 3 && parts[1] != "" && parts[1] != "amq.default"
	case "queue":
		return address{key: parts[1], v1: true, declares: n == 2, bySubject: n == 1}, n <= 2
	case "amq":
		return address{key: parts[2], v1: true}, n == 3 && parts[1] == "queue"
	case "topic":
		return address{exchange: topicExchange, key: parts[1], v1: true}, n == 2
	case "exchange":
		return address{exchange: parts[1], key: parts[2], v1: true, bySubject: n == 2}, n == 2 || n == 3
	}
	return address{}, false
}

func queueAddress(name string) string { return "/queues/" + escape(name) }

// escape percent-encodes all but the unreserved characters of a URI.
func escape(s string) string { return strings.ReplaceAll(url.QueryEscape(s), "+", "%20") }

// delayArguments returns the arguments of a queue that obeys delivery times.
func delayArguments() amqp.Table {
	return amqp.Table{{Key: "x-delayed-delivery", Value: amqp.Bool(true)}}
}

// declare creates the queue of an address that asks for that. An existing one is taken as it is.
func (s *session) declare(a *address, durable bool) error {
	if !a.declares || strings.HasPrefix(a.key, replyPrefix) || s.c.broker.HasQueue([]byte(a.key)) {
		return nil
	}
	m := &amqp.QueueDeclare{Queue: a.key, Durable: durable}
	if a.kind == jmsQueue {
		m.Durable, m.Arguments = true, withGroups(delayArguments())
	}
	err := s.do(m)
	if codeOf(err) == amqp.CodePreconditionFailed && s.c.broker.HasQueue([]byte(a.key)) {
		return nil // another client was faster
	}
	return err
}
