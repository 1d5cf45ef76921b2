package world

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"
)

// mqttSessions publishes with QoS 2 to a subscriber with a persistent session.
func mqttSessions(t *traffic) {
	t.w.client("subscriber of "+t.name, portMQTT, func(socket net.Conn) error {
		return connectMQTT(socket, "subscriber", mqttResume, "").subscribe(t, t.name)
	})
	t.w.settle()
	t.w.client("publisher of "+t.name, portMQTT, func(socket net.Conn) error {
		c := connectMQTT(socket, "publisher", mqttResume, "")
		return t.oneByOne(func(m *message) (bool, error) {
			c.call(mqttPublish|mqttQoS2, prefixed(t.name)+packetID(m)+noProperties+string(m.body()))
			c.call(mqttRelease, packetID(m))
			return true, c.err
		})
	})
}

// mqttRetained retains each message under a topic of its own. In the end every node must have them all, except for
// those of a round that loses a disk: retaining waits for no majority.
func mqttRetained(t *traffic) {
	w := t.w
	w.client("publisher of "+t.name, portMQTT, func(socket net.Conn) error {
		c := connectMQTT(socket, "sensor", mqttClean, "")
		return t.oneByOne(func(m *message) (bool, error) {
			m.arrived = true // nobody subscribes
			c.call(mqttPublish|mqttQoS1|mqttRetain, prefixed(fmt.Sprint("retained-", m.Number))+packetID(m)+noProperties+string(m.body()))
			m.mayBeLost = w.round.has(losesDisk)
			return true, c.err
		})
	})
	t.check = func() error {
		for _, m := range t.messages {
			if m.confirmed == 0 || m.mayBeLost {
				continue
			}
			n := w.nodes[m.Number%len(w.nodes)]
			if err := n.request("GET", fmt.Sprint("mqtt/retained/%2F/retained-", m.Number), nil, nil); err != nil {
				return fmt.Errorf("%v on %v: %w", m, n, err)
			}
			m.mayBeLost = true // it need not be read again
		}
		return nil
	}
}

// mqttWills leaves wills on the healthy cluster, which fall due during the faults.
func mqttWills(t *traffic) {
	t.w.bind("amq.topic", t.name, t.name)
	consumers(1)(t)
	var wills []*message
	for i := range 12 {
		m := t.newMessage("")
		m.waiting = false
		wills = append(wills, m)
		delay := "\x05\x18\x00\x00\x00" + string(byte(5+4*i)) // seconds
		t.w.must(t.w.anyNode().visit(portMQTT, time.Minute, func(socket net.Conn) error {
			return connectMQTT(socket, fmt.Sprint("device", i), mqttResume|mqttWill, delay+prefixed(t.name)+prefixed(string(m.body()))).err
		}))
	}
	t.check = func() error {
		for _, m := range wills {
			if !m.arrived {
				return errors.New(m.String())
			}
		}
		return nil
	}
}

// The first bytes of MQTT's packets, and the flags of CONNECT.
const (
	mqttConnect   = 0x10
	mqttPublish   = 0x30
	mqttAck       = 0x40
	mqttRelease   = 0x62
	mqttSubscribe = 0x82
	mqttGranted   = 0x90
	mqttClose     = 0xe0
	mqttRetain    = 0x01
	mqttQoS1      = 0x02
	mqttQoS2      = 0x04

	mqttResume = 0xc0
	mqttClean  = 0xc2
	mqttWill   = 0x0c

	mqttFailure  = 0x80 // the lowest reason code that is one
	noProperties = "\x00"
)

func packetID(m *message) string {
	return string(binary.BigEndian.AppendUint16(nil, uint16(m.Number+1)))
}

// mqttConn is a client of MQTT 5. It does nothing after its first error.
type mqttConn struct {
	net.Conn
	in  *bufio.Reader
	err error
}

func connectMQTT(socket net.Conn, id string, flags byte, will string) *mqttConn {
	return connectMQTTAs(socket, "guest", id, flags, will)
}

func connectMQTTAs(socket net.Conn, user, id string, flags byte, will string) *mqttConn {
	const noKeepAlive, sessionOfAnHour = "\x00\x00", "\x05\x11\x00\x00\x0e\x10"
	c := &mqttConn{Conn: socket, in: bufio.NewReader(socket)}
	c.send(mqttConnect, prefixed("MQTT")+string([]byte{5, flags})+noKeepAlive+sessionOfAnHour+prefixed(id)+will+prefixed(user)+prefixed("guest"))
	if _, body := c.next(); c.err == nil && body[1] >= mqttFailure {
		c.err = fmt.Errorf("refused: %q", body)
	}
	return c
}

func (c *mqttConn) send(first byte, body string) {
	if c.err == nil {
		_, c.err = c.Write(append(binary.AppendUvarint([]byte{first}, uint64(len(body))), body...))
	}
}

func (c *mqttConn) next() (first byte, body []byte) {
	if c.err != nil {
		return 0, nil
	}
	first, errFirst := c.in.ReadByte()
	size, errSize := binary.ReadUvarint(c.in)
	body = make([]byte, size)
	_, errBody := io.ReadFull(c.in, body)
	c.err = cmp.Or(errFirst, errSize, errBody)
	if first == mqttClose {
		c.err = fmt.Errorf("disconnected: %q", body)
	}
	return first, body
}

// call sends a packet and waits for its acknowledgement.
func (c *mqttConn) call(first byte, body string) {
	c.send(first, body)
	if _, answer := c.next(); c.err == nil && len(answer) > 2 && answer[2] >= mqttFailure {
		c.err = fmt.Errorf("refused: %q", answer)
	}
}

// subscribe consumes a topic with QoS 1.
func (c *mqttConn) subscribe(t *traffic, topic string) error {
	c.send(mqttSubscribe, "\x00\x01"+noProperties+prefixed(topic)+"\x01")
	for {
		switch first, body := c.next(); {
		case c.err != nil:
			return c.err
		case first == mqttGranted && body[len(body)-1] >= mqttFailure:
			return fmt.Errorf("refused: %q", body)
		case first&0xf0 == mqttPublish:
			t.deliver(body, false).arrived = true
			c.send(mqttAck, string(body[2+len(topic):][:2]))
		}
	}
}
