package broker

import (
	"log/slog"

	"amqpd/amqp"
)

// readInput reads once from the client and returns all input that is yet to be decoded.
func (c *conn) readInput() (input []byte, err error) {
	if c.flow.unfinished.Load() == 0 {
		return c.in.Read(c.nc)
	}
	return c.in.ReadDirect(c.nc, c.codec)
}

// claimOwner is a connection as a wire.Client.
type claimOwner struct{ c *conn }

func (o claimOwner) Progress() (received int64, reading bool) {
	return o.c.traffic.received.Load(), !o.c.flow.busy.Load()
}

func (o claimOwner) Evict() {
	o.c.b.log.Warn("closing a connection that has stalled in a large message while others wait for memory", slog.String("connection", o.c.name))
	forceClose([]*conn{o.c}, amqp.ConnectionForced("stalled in a large message while other publishers wait for memory").Because(amqp.CauseLimit))
}

func (o claimOwner) AwaitDisk() {
	o.c.tasks.Launch()
	o.c.b.store.Pace()
}

func (o claimOwner) AwaitMemory(granted <-chan struct{}) error {
	o.c.noteBlocked(false)
	return o.c.hold(granted)
}
