package broker

import (
	"log/slog"

	"amqpd/mirror/transport"
)

// Storing a large message holds up a node's log, however healthy the node is. So neither its own queues
// nor those that it mirrors take the delay for slowness.

// linkOptions returns the options for the link to the mirrors on a node.
func (m *mirrors) linkOptions(node uint8) transport.Options {
	return transport.Options{
		Busy:    func(size int) { m.speeds.Busy(m.b.clock(), node, size) },
		Deleted: m.wasDeleted,
		Unreadable: func(id, position uint64, err error) {
			if r := m.b.queueByID(id); r != nil {
				m.b.log.Warn("a stream's record cannot be read for a replica; retrying", r.stream.LogAttrs(slog.Uint64("position", position), slog.Any("error", err))...)
			}
		},
	}
}

// storesLarge announces that this node is about to store a large message. Any lock may be held.
func (m *mirrors) storesLarge(size int) {
	m.speeds.Busy(m.b.clock(), 0, size)
	if list := m.receivers.Load(); list != nil {
		for _, r := range *list {
			r.Busy(size)
		}
	}
}
