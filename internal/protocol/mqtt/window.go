package mqtt

import (
	"encoding/binary"
	"math"
	"slices"

	"amqpd/amqp"
	"amqpd/internal/protocol"
)

const (
	// persistentIDs marks the packet IDs that come from a message's number. Only deliveries with QoS 2 from a
	// persistent session's queue have them. The IDs below it are used in turn.
	persistentIDs = 0x8000
	// maxWindow is the most deliveries in flight.
	maxWindow = persistentIDs - 1
)

// window holds the deliveries with QoS 1 and 2 that the client has yet to complete. Guarded by conn.mu.
type window struct {
	size    int
	flights map[uint16]flight // by packet ID
	lastID  uint16
	// waiting has the packets for which there was no room, or whose ID was in use. The consumers'
	// prefetch limits their number.
	waiting []waitingPacket
	// settled has the delivery tags to acknowledge, by channel from confirmChannel on.
	settled [2][]uint64
	// repeated has the numbers of the messages that the client got before this connection, and that the
	// queue may deliver again.
	repeated []uint64
}

// flight is a delivery that the client has yet to complete.
type flight struct {
	tag     uint64 // 0 for a retained message, and once the delivery is settled
	number  uint64 // of a message with QoS 2
	channel uint16
	awaits  byte // typePuback, typePubrec or typePubcomp
}

// persistent reports whether the flight has the same packet ID on every connection.
func (f *flight) persistent() bool { return f.channel == txChannel && f.awaits != typePuback }

func (f *flight) persistentID() uint16 { return persistentIDs | uint16(f.number) }

type waitingPacket struct {
	flight
	packet []byte
	idAt   int
}

// start puts f in flight if it can, and writes its packet ID to id.
func (w *window) start(f flight, id []byte) bool {
	if len(w.flights) >= w.size {
		return false
	}
	next := f.persistentID()
	if !f.persistent() {
		for used := true; used; {
			w.lastID = w.lastID%maxWindow + 1
			_, used = w.flights[w.lastID]
		}
		next = w.lastID
	} else if _, used := w.flights[next]; used {
		return false
	}
	w.put(next, f)
	binary.BigEndian.PutUint16(id, next)
	return true
}

func (w *window) put(id uint16, f flight) {
	if w.flights == nil {
		w.flights = map[uint16]flight{}
	}
	w.flights[id] = f
}

// repeats reports whether f is a message with QoS 2 that the client already has. It takes care of f's tag.
func (w *window) repeats(f flight) bool {
	if !f.persistent() {
		return false
	}
	id := f.persistentID()
	first, inFlight := w.flights[id]
	if inFlight = inFlight && first.number == f.number; !inFlight && !slices.Contains(w.repeated, f.number) {
		return false
	}
	if inFlight && first.tag != 0 { // after a failover the queue knows only the new delivery
		first.tag, f.tag = f.tag, first.tag
		w.flights[id] = first
	}
	w.settle(f)
	return true
}

// settle leaves the ack of a delivery to the reader.
func (w *window) settle(f flight) {
	if f.tag != 0 && f.channel >= confirmChannel {
		list := &w.settled[f.channel-confirmChannel]
		*list = append(*list, f.tag)
	}
}

func (w *window) hasSettled() bool { return len(w.settled[0])+len(w.settled[1]) > 0 }

// lowestTag returns the lowest tag of a channel that may not be settled yet.
func (w *window) lowestTag(channel uint16) uint64 {
	lowest := uint64(math.MaxUint64)
	for _, f := range w.flights {
		if f.channel == channel && f.tag != 0 {
			lowest = min(lowest, f.tag)
		}
	}
	for i := range w.waiting {
		if f := &w.waiting[i]; f.channel == channel {
			return min(lowest, f.tag)
		}
	}
	return lowest
}

// acknowledge handles a PUBACK, PUBREC or PUBCOMP. One for an unknown ID is no error, because it may be meant
// for an earlier connection.
func (c *conn) acknowledge(first byte, r *reader) error {
	id := r.packetID()
	why, _ := c.readReason(r, inAck)
	if err := r.end(); err != nil {
		return err
	}
	releases := first == typePubrec && why < unspecifiedError
	c.mu.Lock()
	defer c.mu.Unlock()
	w := &c.window
	f, known := w.flights[id]
	switch {
	case known && f.awaits == first && releases:
		w.settle(f)
		f.tag, f.awaits = 0, typePubcomp
		w.flights[id] = f
		c.session.releasing = c.session.releasing || f.persistent()
	case known && f.awaits == first:
		w.settle(f)
		delete(w.flights, id)
	case known && (first != typePubrec || f.awaits != typePubcomp): // a PUBREC may be repeated
		return refuse(protocolError, "packet ID %d is acknowledged with a packet of type %d instead of %d", id, first>>4, f.awaits>>4)
	}
	if why = success; !known {
		why = packetIDNotFound
	}
	if releases {
		c.replies = c.appendAck(c.replies, typePubrel|flagsFixed, id, why)
	}
	return nil
}

// settle acknowledges the settled deliveries to the broker.
func (c *conn) settle() error {
	if err := c.settleOn(confirmChannel); err != nil {
		return err
	}
	return c.settleOn(txChannel)
}

// settleOn is settle for one channel.
func (c *conn) settleOn(channel uint16) error {
	i := channel - confirmChannel
	c.mu.Lock()
	tags, below := c.window.settled[i], uint64(0)
	if len(tags) == 0 {
		c.mu.Unlock()
		return nil
	}
	c.window.settled[i] = nil
	const worthwhile = 16 // flights to look at for each tag
	if len(tags) > 1 && len(c.window.flights) <= worthwhile*len(tags) {
		below = c.window.lowestTag(channel)
	}
	c.mu.Unlock()
	c.session.inTx = c.session.inTx || channel == txChannel
	if err := c.settleTags(c.channels[channel], tags, below); err != nil {
		return err
	}
	c.mu.Lock()
	if c.window.settled[i] == nil && cap(tags) <= keptBytes/4 {
		c.window.settled[i] = tags[:0]
	}
	c.mu.Unlock()
	return nil
}

// settleTags acknowledges tags, and those under below with one call.
func (c *conn) settleTags(ch protocol.Channel, tags []uint64, below uint64) error {
	var upTo uint64
	for _, tag := range tags {
		if tag < below {
			upTo = max(upTo, tag)
		} else if err := c.checked(ch.Settle(amqp.MethodBasicAck, tag, false, protocol.Ack)); err != nil {
			return err
		}
	}
	if upTo == 0 {
		return nil
	}
	return c.checked(ch.Settle(amqp.MethodBasicAck, upTo, true, protocol.Ack))
}

// sendWaiting sends the waiting packets for which there is room now.
func (c *conn) sendWaiting() {
	c.mu.Lock()
	waits := len(c.window.waiting) > 0
	c.mu.Unlock()
	if waits {
		c.broker.Send(0, (*waitingPackets)(c))
	}
}

type waitingPackets conn

func (c *waitingPackets) Append(b []byte, _ uint16) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	w := &c.window
	for len(w.waiting) > 0 {
		p := &w.waiting[0]
		if !w.start(p.flight, p.packet[p.idAt:]) {
			return b
		}
		b, p.packet = append(b, p.packet...), nil
		w.waiting = w.waiting[1:]
	}
	w.waiting = nil
	return b
}
