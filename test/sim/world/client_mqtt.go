package world

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"time"
)

// The first bytes of MQTT's packets, and the flags of CONNECT.
const (
	mqttConnect     = 0x10
	mqttPublish     = 0x30
	mqttAck         = 0x40
	mqttReceived    = 0x50
	mqttRelease     = 0x62
	mqttComplete    = 0x70
	mqttSubscribe   = 0x82
	mqttGranted     = 0x90
	mqttUnsubscribe = 0xa2
	mqttClose       = 0xe0
	mqttRetain      = 0x01
	mqttQoS1        = 0x02
	mqttQoS2        = 0x04
	mqttDup         = 0x08

	mqttResume = 0xc0
	mqttClean  = 0xc2
	mqttWill   = 0x0c

	mqttFailure        = 0x80 // the lowest reason code that is one
	mqttReceiveMaximum = 0x21 // a property
	noProperties       = "\x00"
)

func packetID(n int) string { return string(binary.BigEndian.AppendUint16(nil, uint16(n+1))) }

// mqttLogin has the fields of a CONNECT.
type mqttLogin struct {
	user, id, will string // the user is guest by default
	flags          byte
	window         byte          // the Receive Maximum in version 5, or 0
	expiry         time.Duration // of the session in version 5; an hour by default
	old            bool          // version 3.1.1 instead of 5
}

// mqttConn is a client of MQTT. It does nothing after its first error.
type mqttConn struct {
	bufferedConn
	properties string // an empty list in version 5, and nothing before
	resumed    bool   // the broker had a session
	err        error
}

func (l mqttLogin) connect(socket net.Conn) *mqttConn {
	const noKeepAlive, expiryProperty = "\x00\x00", "\x11"
	c := &mqttConn{bufferedConn: buffered(socket)}
	head := string([]byte{4, l.flags}) + noKeepAlive
	if !l.old {
		list := expiryProperty + string(bigEndian.AppendUint32(nil, uint32(cmp.Or(l.expiry, time.Hour).Seconds())))
		if l.window != 0 {
			list += string([]byte{mqttReceiveMaximum, 0, l.window})
		}
		c.properties = noProperties
		head = string([]byte{5, l.flags}) + noKeepAlive + string([]byte{byte(len(list))}) + list
	}
	c.send(mqttConnect, prefixed("MQTT")+head+prefixed(l.id)+l.will+prefixed(cmp.Or(l.user, "guest"))+prefixed("guest"))
	_, body := c.next()
	if c.err == nil && body[1] != 0 {
		c.err = fmt.Errorf("refused: %q", body)
	}
	c.resumed = c.err == nil && body[0] == 1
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
	switch {
	case c.err != nil:
	case first == mqttClose:
		c.err = fmt.Errorf("disconnected: %q", body)
	case first == mqttGranted && body[len(body)-1] >= mqttFailure,
		(first == mqttAck || first == mqttReceived) && len(body) > 2 && body[2] >= mqttFailure:
		c.err = fmt.Errorf("refused: %q", body)
	}
	return first, body
}

func (c *mqttConn) publish(flags byte, topic, id string, body []byte) {
	c.send(mqttPublish|flags, prefixed(topic)+id+c.properties+string(body))
}

// retain publishes with QoS 1, and waits for the acknowledgement.
func (c *mqttConn) retain(topic string, body []byte) error {
	c.publish(mqttQoS1|mqttRetain, topic, packetID(0), body)
	c.next()
	return c.err
}

// subscribe takes the QoS as the flags of a PUBLISH have it.
func (c *mqttConn) subscribe(filter string, qos byte) {
	c.send(mqttSubscribe, packetID(0)+c.properties+prefixed(filter)+string([]byte{qos >> 1}))
}

// splitPublish returns the topic and the packet ID of a PUBLISH with QoS 1 or 2.
func splitPublish(body []byte) (topic, id string) {
	end := 2 + binary.BigEndian.Uint16(body)
	return string(body[2:end]), string(body[end:][:2])
}
