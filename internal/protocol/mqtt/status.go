package mqtt

import (
	"fmt"
	"strings"
	"time"

	"amqpd/amqp"
	"amqpd/internal/protocol"
)

// started is when the process started.
var started = time.Now()

// statusTopics are what health checks of MQTT brokers wait for, in byte order. A subscription gets them like
// retained messages.
var statusTopics = []struct {
	topic string
	value func(protocol.Conn) string
}{
	{"$SYS/broker/uptime", func(protocol.Conn) string { return fmt.Sprintf("%d seconds", time.Since(started)/time.Second) }},
	{"$SYS/broker/version", func(broker protocol.Conn) string {
		v, _ := broker.Server().Properties.Get("information")
		text, _ := v.Str()
		version, _, _ := strings.Cut(text, ",")
		return version
	}},
}

// nextStatus is seekRetained for the statusTopics.
func (c *conn) nextStatus(filter, after string) (r protocol.Retained, found bool) {
	for _, s := range statusTopics {
		if s.topic > after && matches(filter, s.topic) {
			body := []byte(s.value(c.broker))
			return protocol.Retained{Topic: s.topic, Header: amqp.AppendHeaderPayload(nil, uint64(len(body)), &plainProperties[0]), Body: body}, true
		}
	}
	return r, false
}
