package mqtt

import (
	"encoding/binary"
	"hash/crc32"
	"maps"
	"time"

	"amqpd/internal/protocol"
)

// A persistent session's stored state is what its queues and bindings do not hold:
//
//	format u8, queues u8 (a bit per QoS)
//	count u16, each: packet ID u16                                 publishes that wait for a PUBREL
//	count u16, each: packet ID u16, message number u64             deliveries that wait for a PUBCOMP
//	to the end, each: name (length u16, bytes), options u8, identifier u32     shared subscriptions
//
// Items of the last list with an empty name have the checksums of the first list as their identifiers.
const stateFormat = 1

// stateRefresh is how often a connection stores its state at least. The state outlasts the session's expiry
// interval by twice that, so it ends even if the node crashes. A client that was sent away gets that time too.
const stateRefresh = 30 * time.Minute

// receipt is a client's publish with QoS 2 that waits for its PUBREL.
type receipt struct {
	committed bool   // it is in its queues, and no longer in the open transaction
	restored  bool   // it is from the stored state
	checksum  uint32 // of its topic and payload, or 0 if that is unknown
}

func (m *incoming) checksum() uint32 {
	return crc32.Update(crc32.ChecksumIEEE(m.topic), crc32.IEEETable, m.payload)
}

func (s *session) hasReceived(id uint16) bool {
	_, has := s.received[id]
	return has
}

// isRepeat reports whether a publish has arrived before. The stored state may have missed a PUBREL without anyone knowing,
// as on a single node that was restored from a snapshot, so one of its packet IDs may belong to a new message by now.
func (s *session) isRepeat(id uint16, m *incoming) bool {
	r, has := s.received[id]
	return has && (!r.restored || r.checksum == 0 || r.checksum == m.checksum())
}

// forgetIfOutdated frees the client's packet IDs if it may have released them on another node. A new message can have the
// same ID and content, and a duplicate is better than its loss. Call it where the client may have been elsewhere.
func (c *conn) forgetIfOutdated() {
	s := &c.session
	if len(s.received) == 0 {
		return
	}
	if !c.broker.Table().StateIsCurrent() {
		maps.DeleteFunc(s.received, func(_ uint16, r receipt) bool { return r.committed })
	}
}

func (s *session) arrive(id uint16, r receipt) {
	if s.received == nil {
		s.received = map[uint16]receipt{}
	}
	s.received[id], s.arriving, s.inTx = r, append(s.arriving, id), true
}

// committed notes that the transaction is committed.
func (s *session) committed() {
	for _, id := range s.arriving {
		r := s.received[id]
		r.committed = true
		s.received[id], s.changed = r, s.persistent
	}
	s.arriving, s.inTx = nil, false
}

// forget frees a packet ID of the client, and reports whether it was in use.
func (s *session) forget(id uint16) bool {
	if !s.hasReceived(id) {
		return false
	}
	delete(s.received, id)
	s.changed = s.persistent
	return true
}

// storeState waits until the state and this connection's retained messages are durable.
func (c *conn) storeState() error {
	if s := &c.session; s.changed || s.releasing {
		if err := c.saveState(); err != nil {
			return err
		}
	}
	return c.checked(c.broker.Table().Commit())
}

// saveState passes the state to the broker without waiting.
func (c *conn) saveState() error {
	s := &c.session
	s.changed, s.releasing = false, false
	var expires time.Time
	if d := lifetime(s.expiry); d > 0 && s.ended && !s.sentAway {
		expires = protocol.Now().Add(d)
	} else if d > 0 {
		expires = protocol.Now().Add(d + 2*stateRefresh)
		if s.refresh == nil && !s.ended {
			s.refresh = time.AfterFunc(stateRefresh, func() { c.broker.Post(c.refreshState) })
		}
	}
	return c.checked(c.broker.Table().SetState(c.appendState(nil), expires))
}

func (c *conn) refreshState() {
	if s := &c.session; !s.ended {
		c.forgetIfOutdated()
		s.changed = true
		s.refresh.Reset(stateRefresh)
		c.work()
	}
}

func (c *conn) appendState(b []byte) []byte {
	s := &c.session
	b = append(b, stateFormat, 0)
	for qos, exists := range s.queues {
		if exists {
			b[len(b)-1] |= 1 << qos
		}
	}
	b = binary.BigEndian.AppendUint16(b, uint16(len(s.received)-len(s.arriving)))
	var checksums []byte
	for id, r := range s.received {
		if r.committed {
			b = binary.BigEndian.AppendUint16(b, id)
			checksums = binary.BigEndian.AppendUint32(append(checksums, 0, 0, 0), r.checksum)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	countAt, count := len(b), uint16(0)
	b = append(b, 0, 0)
	for id, f := range c.window.flights {
		// No queue repeats a retained message, so a PUBREL has to free its ID in the client.
		if f.tag == 0 && f.awaits != typePuback {
			b, count = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint16(b, id), f.number), count+1
		}
	}
	binary.BigEndian.PutUint16(b[countAt:], count)
	for _, sub := range c.subs.shared {
		b = binary.BigEndian.AppendUint32(append(appendBinary(b, sub.name), sub.options), sub.id)
	}
	return append(b, checksums...)
}

// storedState is the decoded form.
type storedState struct {
	queues    [3]bool
	received  []uint16
	checksums []uint32          // of received, or empty
	released  map[uint16]uint64 // message numbers by packet ID
	shared    []*subscription
}

// readState decodes a stored state. found is false if there is none.
func (s *Server) readState(b []byte) (state storedState, found bool) {
	if len(b) == 0 || b[0] != stateFormat {
		return state, false
	}
	r := reader{b: b[1:]}
	queues := r.byte()
	for qos := range state.queues {
		state.queues[qos] = queues&(1<<qos) != 0
	}
	for range r.uint16() {
		state.received = append(state.received, r.uint16())
	}
	state.released = map[uint16]uint64{}
	for range r.uint16() {
		id := r.uint16()
		state.released[id] = r.uint64()
	}
	for len(r.b) > 0 {
		name, options, id := r.text(), r.byte(), r.uint32()
		if len(name) == 0 {
			state.checksums = append(state.checksums, id)
		}
		if sub, _ := s.parseFilter(name); sub != nil && sub.queue != "" {
			sub.options, sub.id = options, id
			state.shared = append(state.shared, sub)
		}
	}
	if r.err != nil {
		return storedState{}, false
	}
	return state, true
}

// restore continues the QoS 2 exchanges of an earlier connection.
func (c *conn) restore(state storedState) {
	for i, id := range state.received {
		r := receipt{restored: true}
		if i < len(state.checksums) {
			r.checksum = state.checksums[i]
		}
		c.session.arrive(id, r)
	}
	c.session.committed()
	c.session.changed = false
	c.forgetIfOutdated()
	c.mu.Lock()
	defer c.mu.Unlock()
	w := &c.window
	w.lastID = uint16(randomNumber() % maxWindow) // so that a late PUBACK for the last connection hits nothing
	for id, number := range state.released {
		w.put(id, flight{number: number, awaits: typePubcomp})
		if id >= persistentIDs {
			w.repeated = append(w.repeated, number)
		}
	}
}
