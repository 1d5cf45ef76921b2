package broker

import (
	"context"
	"errors"
	"log/slog"

	"amqpd/amqp"
	"amqpd/exchange"
	"amqpd/internal/broker/clients/wire"
	"amqpd/internal/broker/sessions/clientid"
	"amqpd/internal/protocol"
)

func (n *namedClient) Claim() error {
	c := n.c
	if c.state != running || n.claim != nil {
		return c.clientError(errors.New("the codec claims a client ID twice, or before the connection is open"))
	}
	k, waits := c.b.clients.Claim(c.vhost.name, c.login.allowed.ClientID, c.closeTakenOver)
	n.claim = k
	err := c.holdFor(waits)
	if current := k.Grant(); err == nil && !current {
		return protocol.ErrTakenOver
	}
	return err
}

func (n *namedClient) Superseded() bool { return n.claim != nil && n.claim.Superseded() }

// closeTakenOver closes a connection whose client ID another has claimed. It is safe for concurrent use.
func (c *conn) closeTakenOver() {
	c.retire()
	c.post(func() {
		c.Log().Info("closing the connection: another one has taken over its client ID",
			slog.String("client_id", amqp.Cut(c.login.allowed.ClientID, amqp.MaxShortString)))
		c.codec.Close(protocol.ErrTakenOver)
	})
}

// giveUp releases the claim of a connection that has ended, once the other nodes have what it has published
// and settled. relays are those that it had.
func (c *conn) giveUp(k *clientid.Claim, relays map[string]*relay) {
	b, forwarded := c.b, c.remote.lastForwarded
	peers := b.clients
	peers.KeepPlace(c.vhost.name, c.login.allowed.ClientID, func() bool { return b.holds.has(c.vhost.name, "") })
	waits := peers.SyncServed()
	for node, r := range relays {
		if r.consumed && peers.Answers(node) {
			waits = append(waits, r.gone)
		}
	}
	if len(waits)+len(forwarded) == 0 {
		peers.Release(k)
		return
	}
	b.life.readers.Go(func() {
		defer peers.Release(k)
		ctx, cancel := context.WithTimeout(b.node.Context(), clientid.Timeout)
		defer cancel()
		clientid.Await(ctx, waits)
		for node, number := range forwarded {
			for ctx.Err() == nil && peers.Answers(node) && !b.peers.forwarders.to(node).isAcked(number) {
				b.node.Sleep(forwardPoll)
			}
		}
	})
}

// holdFor is hold for several channels, and returns after clientid.Timeout at the latest.
func (c *conn) holdFor(all []<-chan struct{}) error {
	if len(all) == 0 {
		return nil
	}
	return c.holdDuring(func(ctx context.Context) { clientid.Await(ctx, all) })
}

// clientHost implements clientid.Host.
type clientHost struct{ b *Broker }

func (h clientHost) Tap(to *clientid.Conn) func(k exchange.TapKey, on bool) {
	p := &tap{out: to.Output(), link: to}
	p.Owner = p
	return func(k exchange.TapKey, on bool) {
		if on {
			h.b.addTap(p, k)
		} else {
			h.b.removeTap(p, k)
		}
	}
}

func (h clientHost) Sink() clientid.Sink { return &tapSink{t: h.b.acquire()} }

// tapSink implements clientid.Sink.
type tapSink struct {
	t     *batch
	route *tapRoute
}

func (s *tapSink) SetRoute(r clientid.Route) { s.route = &tapRoute{Route: r, forwarded: true} }

func (s *tapSink) Add(envelope, header, body []byte) {
	s.t.msgs = append(s.t.msgs, batchMessage{env: envelope, header: header, body: body, taps: s.route})
	if s.t.full() {
		s.Flush(0)
	}
}

func (s *tapSink) Flush(read int) {
	t := s.t
	if len(t.msgs) > 0 {
		t.feedTaps()
		t.reset()
		t.finish()
	}
	if read == 0 {
		return
	}
	if o := t.feed.takeBehind(read); o != nil {
		wire.AwaitDrained(o.Drained(), t.b.node.Context().Done(), publishStall)
	}
}

func (s *tapSink) Close() { s.t.b.release(s.t) }
