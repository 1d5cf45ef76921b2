package mqtt

import (
	"encoding/binary"
	"errors"
	"log/slog"
	"sync"
	"time"

	"amqpd/amqp"
	"amqpd/internal/protocol"
)

// Channel numbers. That of a QoS is the QoS plus one.
const (
	plainChannel = iota + 1
	confirmChannel
	txChannel
	// adminChannel is open for one change of definitions, so that its error ends no consumer.
	adminChannel
)

// linger is how long the socket stays open after a last packet, so that a reset does not destroy it.
const linger = 250 * time.Millisecond

// conn is the codec of one connection. The reader owns the fields above mu.
type conn struct {
	broker protocol.Conn
	server *Server
	memory amqp.Memory

	// These do not change after CONNECT.
	id            string
	version       byte
	bridge        bool // the client is a broker that passes messages on
	maxIn, maxOut int  // packet sizes in bytes
	maxPayload    int
	maxHeader     int // bytes of a content header

	greeted   bool // a CONNECT has arrived
	connected bool // and was accepted
	pipelined bool // input follows the packet that is being handled
	closed    bool
	working   bool // the reader is in Decode or work
	putOff    bool // work was called meanwhile
	channels  [txChannel + 1]protocol.Channel
	session   session
	will      *will
	in        inbound
	walks     walks   // retained messages to send
	draining  bool    // they wait for the client to read
	replies   packets // to send after the next commit

	mu       sync.Mutex
	subs     subscriptions // only the reader changes them
	window   window
	confirms confirms
	backlog  *backlog // nil unless a retained message has had to wait for it; only the reader sets it
	posted   bool     // a call of work is posted
}

// Decode handles all complete packets.
func (c *conn) Decode(b []byte) (p protocol.Progress, err error) {
	c.working, c.in.admitted = true, false
	for err == nil && !c.closed {
		var head, size int
		rest := b[p.Used:]
		if head, size, err = c.frame(rest); err != nil || size == 0 {
			break
		}
		if size > len(rest) {
			p.Need, p.Held = size, len(rest)
			break
		}
		p.Used += size
		c.pipelined = p.Used < len(b)
		err = c.handle(rest[0], &reader{b: rest[head:size]})
	}
	if err = c.endTurn(err); c.closed {
		p = protocol.Progress{Used: len(b)}
	}
	return p, err
}

// Pipelined implements protocol.Pipeliner.
func (c *conn) Pipelined() bool { return c.pipelined }

// frame is like packetSize, and checks what can be checked before the packet is complete.
func (c *conn) frame(b []byte) (head, size int, err error) {
	if !c.greeted && len(b) > 0 && b[0] != typeConnect {
		return 0, 0, refuse(protocolError, "the first byte is 0x%02X, which is not a CONNECT of MQTT", b[0])
	}
	if head, size, err = packetSize(b); size > c.maxIn {
		err = refuse(packetTooLarge, "a packet of %d bytes exceeds the limit of %d", size, c.maxIn)
	}
	return head, size, err
}

func (c *conn) handle(first byte, r *reader) error {
	switch first {
	case typePuback, typePubrec, typePubcomp:
		return c.acknowledge(first, r)
	case typePubrel | flagsFixed:
		return c.release(r)
	}
	if first&typeMask == typePublish {
		return c.publish(first, r)
	}
	if err := c.commit(); err != nil {
		return err
	}
	switch first {
	case typeConnect:
		return c.connect(r)
	case typeSubscribe | flagsFixed:
		return c.subscribe(r)
	case typeUnsubscribe | flagsFixed:
		return c.unsubscribe(r)
	case typePingreq:
		c.replies = append(c.replies, typePingresp, 0)
		return r.end()
	case typeDisconnect:
		return c.disconnect(r)
	}
	if c.version == version31 && first&flagDup != 0 { // that version marks every repeated packet
		return c.handle(first&^flagDup, r)
	}
	return refuse(malformedPacket, "a client may not send a packet that starts with 0x%02X", first)
}

// work is the posted form of endTurn.
func (c *conn) work() {
	if c.working { // the reader is waiting in the broker, perhaps past the step that has work now
		c.putOff = true
		return
	}
	c.working = true
	if c.endTurn(nil) != nil {
		c.close(nil)
	}
}

// wake posts work. REQUIRES mu.
func (c *conn) wake() {
	if !c.posted {
		c.posted = true
		c.broker.Post(c.work)
	}
}

// endTurn does what the packets of one read, or the encoder, have left to do, and reports err to the client.
// It returns an error only if the socket is closed.
func (c *conn) endTurn(err error) error {
	if c.connected && !c.closed && !c.session.uncommitted && (err == nil || denialOf(err) != nil) {
		if failed := c.catchUp(); err == nil {
			err = failed
		}
	}
	c.returnScratch()
	c.working = false
	c.mu.Lock()
	c.posted = false
	if (c.putOff || c.window.hasSettled()) && !c.closed {
		c.wake()
	}
	c.putOff = false
	c.mu.Unlock()
	if err == nil || errors.Is(err, errClosed) {
		return nil
	}
	r := denialOf(err)
	if r == nil {
		return err
	}
	c.close(r)
	return nil
}

// catchUp fills the window. Retained messages come before acks, or a busy subscription would leave them no room.
func (c *conn) catchUp() error {
	c.sendWaiting()
	c.sendRetained()
	if c.closed {
		return errClosed
	}
	return c.commit()
}

// commit settles deliveries, makes the steps of QoS 2 and retained messages durable, and then sends the
// replies that depend on them. The package comment explains the order.
func (c *conn) commit() error {
	if err := c.makeDurable(); err != nil {
		c.session.uncommitted = true
		return err
	}
	if len(c.replies) > 0 {
		c.broker.Send(0, &c.replies)
		if c.replies = c.replies[:0]; cap(c.replies) > keptBytes {
			c.replies = nil
		}
	}
	return nil
}

func (c *conn) makeDurable() error {
	s := &c.session
	if s.releasing {
		if err := c.storeState(); err != nil {
			return err
		}
	}
	if err := c.settleOn(txChannel); err != nil {
		return err
	}
	if s.inTx {
		if err := c.do(txChannel, &amqp.TxCommit{}); err != nil {
			return err
		}
		s.committed()
	}
	// After the commit, whose messages may be the results of these deliveries.
	if err := c.settleOn(confirmChannel); err != nil {
		return err
	}
	if s.changed || c.in.retained {
		if err := c.storeState(); err != nil {
			return err
		}
		c.in.retained = false
		c.sendWithheld()
	}
	return nil
}

// keptBytes is the size up to which a connection keeps a list's memory for the next read.
const keptBytes = 512

// channel returns one of the channels for publishing and consuming.
func (c *conn) channel(number uint16) (ch protocol.Channel, err error) {
	if ch = c.channels[number]; ch != nil {
		return ch, nil
	}
	if ch, err = c.broker.Channel(number); err != nil {
		return nil, err
	}
	c.channels[number] = ch
	switch number {
	case confirmChannel:
		err = ch.Do(&amqp.ConfirmSelect{NoWait: true})
	case txChannel:
		err = ch.Do(&amqp.TxSelect{})
	}
	if err == nil && number != plainChannel {
		err = ch.Do(&amqp.BasicQos{PrefetchCount: uint16(c.window.size)})
	}
	return ch, c.checked(err)
}

// do runs a method on one of those channels. An error must end the connection.
func (c *conn) do(number uint16, m amqp.Method) error {
	ch, err := c.channel(number)
	if err != nil {
		return err
	}
	return c.checked(ch.Do(m))
}

// define runs methods up to the first error, which the connection survives.
func (c *conn) define(methods ...amqp.Method) error {
	ch, err := c.broker.Channel(adminChannel)
	if err != nil {
		return err
	}
	for i := 0; i < len(methods) && err == nil; i++ {
		err = c.checked(ch.Do(methods[i]))
	}
	if !c.closed {
		ch.Close()
		ch.Free()
	}
	return err
}

// checked returns the result of a call to the broker, during which the connection may have been closed.
func (c *conn) checked(err error) error {
	if c.closed {
		return errClosed
	}
	return err
}

func (c *conn) disconnect(r *reader) error {
	why, props := c.readReason(r, inDisconnect)
	if err := r.end(); err != nil {
		return err
	}
	if props.has(propSessionExpiry) {
		if err := c.changeExpiry(props.get(propSessionExpiry).number); err != nil {
			return err
		}
	}
	if why == success {
		c.will = nil
	}
	c.close(nil)
	return nil
}

// readReason reads the optional end of an acknowledgement or a DISCONNECT.
func (c *conn) readReason(r *reader, allowed propertySet) (why reason, props properties) {
	if c.version == version5 && len(r.b) > 0 {
		if why = reason(r.byte()); len(r.b) > 0 {
			props = c.properties(r, allowed)
		}
	}
	return why, props
}

func (c *conn) Close(e *amqp.Error) { c.close(denialOf(e)) }

func (c *conn) CloseChannel(_ uint16, e *amqp.Error) { c.Close(e) }

// close ends the connection, and reports r to the client if it is not nil.
func (c *conn) close(r *denial) {
	if c.closed || c.session.ended {
		return
	}
	var last protocol.Method
	var wait time.Duration
	if r != nil {
		c.count(r)
		c.session.sentAway = r.why == serverShuttingDown || r.why == administrativeAction
		if r.why == sessionTakenOver || c.session.sentAway {
			c.broker.Log().Info("closing MQTT connection", slog.String("client_id", c.id), slog.String("reason", r.text))
		} else {
			c.broker.Log().Warn("closing MQTT connection", slog.String("client_id", c.id), slog.String("error", r.text))
		}
		if p := c.farewell(r); p != nil && (c.maxOut == 0 || len(p) <= c.maxOut) {
			last, wait = p, linger
		}
	}
	c.broker.Close(last, wait) // calls End, which still needs the channels
	c.closed = true
}

// maxReasonString limits the explanation in a CONNACK or DISCONNECT, in bytes.
const maxReasonString = 512

// farewell returns the packet that reports r, or nil if the client's version has none.
func (c *conn) farewell(r *denial) packets {
	var b []byte
	switch code, ok := connackCode(c.version, r.why); {
	case c.connected && c.version == version5:
		b = []byte{typeDisconnect, 0, byte(r.why)}
	case c.connected || !ok:
		return nil
	default:
		b = []byte{typeConnack, 0, 0, code}
	}
	if c.version == version5 {
		at := len(b)
		b = append(b, 0)
		const framing = 16 // bytes around the text, at most
		if text := amqp.Cut(r.text, maxReasonString); validText([]byte(text)) && (c.maxOut == 0 || len(text)+framing <= c.maxOut) {
			b = setLength(appendBinary(append(b, propReasonString), text), at, 0)
		}
	}
	return setLength(b, 1, 0)
}

// End settles what the client has acknowledged, sends the will, and stores or ends the session.
func (c *conn) End() {
	if !c.connected {
		return
	}
	c.working, c.session.ended = true, true
	if c.session.refresh != nil {
		c.session.refresh.Stop()
	}
	if c.broker.ShutOut() { // the client has not failed, and will return when it can
		c.will, c.session.sentAway = nil, true
	}
	steps := []func() error{c.settle}
	if !c.broker.Sessions().Superseded() {
		steps = append(steps, c.sendWill, c.leaveSession)
	}
	for _, step := range steps {
		if r := denialOf(step()); r != nil {
			c.broker.Log().Warn("error at the end of an MQTT connection", slog.String("client_id", c.id), slog.String("error", r.text))
		}
	}
	c.broker.Flush()
}

func (c *conn) AppendMethod(b []byte, channel uint16, m protocol.Method) []byte {
	switch m := m.(type) {
	case packets, *packets, *waitingPackets, *withheldAcks, *retainedPacket:
		return m.Append(b, channel)
	case *amqp.QueueDeclareOk:
		c.noteBacklog(m)
	case *amqp.BasicCancel:
		r := refuse(unspecifiedError, "the queue of subscription '%s' was deleted or is unavailable", m.ConsumerTag)
		c.broker.Post(func() { c.close(r) })
	}
	return b
}

func (*conn) AppendHeartbeat(b []byte) []byte { return b }

func (*conn) Unsent([][]byte) map[uint16]uint64 { return nil }

// appendReasons appends a SUBACK or UNSUBACK.
func (c *conn) appendReasons(b []byte, first byte, id uint16, reasons []byte) []byte {
	at := len(b) + 1
	b = binary.BigEndian.AppendUint16(append(b, first, 0), id)
	if c.version == version5 {
		b = append(b, 0)
	}
	return setLength(append(b, reasons...), at, 0)
}
