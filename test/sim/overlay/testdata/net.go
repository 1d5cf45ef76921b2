package net

import (
	"context"
	"time"
)

// SimHost is a machine on the simulated network.
type SimHost interface {
	Dial(ctx context.Context, address string) (Conn, error)
	Listen(address string) (Listener, error)
	ListenPacket(address string) (PacketConn, error)
}

// Simulated returns the host of the calling process.
var Simulated func() SimHost

func simDial(ctx context.Context, d *Dialer, address string) (Conn, error) {
	if deadline := d.deadline(ctx, time.Now()); !deadline.IsZero() {
		limited, cancel := context.WithDeadline(ctx, deadline)
		defer cancel()
		ctx = limited
	}
	return Simulated().Dial(ctx, address)
}
