package stream

import (
	"iter"
	"sync/atomic"

	"amqpd/internal/protocol"
)

// The values that RabbitMQ proposes in Tune.
const (
	DefaultFrameMax  = 1 << 20 // bytes
	DefaultHeartbeat = 60      // seconds
)

// Server holds what the stream connections of a node share. Set its fields before the first one.
type Server struct {
	FrameMax  uint32 // proposed to clients, in bytes; 0 means no limit
	Heartbeat uint16 // proposed to clients, in seconds; 0 means none

	// The login of clients that use the mechanism ANONYMOUS. Without a user it is not offered.
	AnonymousUser, AnonymousPassword string

	errors [len(errorNames)]atomic.Uint64
}

// Protocol returns the stream protocol for Broker.ServeProtocol.
func (s *Server) Protocol() protocol.Protocol {
	return protocol.Protocol{Name: "stream", NewCodec: func(broker protocol.Conn) protocol.Codec {
		return &conn{server: s, broker: broker, state: greeting}
	}}
}

// Errors yields the name of each error code, such as "access_refused", and how often it was sent.
func (s *Server) Errors() iter.Seq2[string, uint64] {
	return func(yield func(string, uint64) bool) {
		for c, name := range errorNames {
			if name != "" && !yield(name, s.errors[c].Load()) {
				return
			}
		}
	}
}

// sent counts a code that is about to be sent, and returns it.
func (s *Server) sent(c code) code {
	if c != codeOK && int(c) < len(s.errors) {
		s.errors[c].Add(1)
	}
	return c
}
