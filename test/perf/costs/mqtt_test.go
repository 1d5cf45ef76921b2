package costs

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"

	"amqpd/test/internal/must"
)

// The first bytes of the MQTT 3.1.1 packets that the workloads use.
const (
	connect   = 0x10
	connack   = 0x20
	publish   = 0x30
	subscribe = 0x82
	suback    = 0x90
)

// A device is an MQTT client that waits for each reply.
type device struct {
	s    *site
	conn net.Conn
	in   *bufio.Reader
}

// connectDevice connects with a session that outlives the connection, and reports whether that session existed before.
func connectDevice(s *site, at int, id string) (d *device, resumed bool) {
	const version, hasUserAndPassword, noKeepAlive = 4, 0xC0, 0
	conn, err := net.Dial("tcp", s.member(at).mqtt)
	must.OK(s.t, err)
	context.AfterFunc(s.ended, func() { _ = conn.Close() })
	d = &device{s: s, conn: conn, in: bufio.NewReader(conn)}
	d.send(connect, text("MQTT"), []byte{version, hasUserAndPassword, noKeepAlive, noKeepAlive}, text(id), text(s.vhost+":guest"), text("guest"))
	answer := d.receive(connack)
	must.Equal(s.t, answer[1], 0)
	return d, answer[0] == 1
}

// text encodes a string with its length.
func text(s string) []byte { return append(binary.BigEndian.AppendUint16(nil, uint16(len(s))), s...) }

func (d *device) send(first byte, fields ...[]byte) {
	rest := slices.Concat(fields...)
	_, err := d.conn.Write(append(binary.AppendUvarint([]byte{first}, uint64(len(rest))), rest...))
	must.OK(d.s.t, err)
}

// receive returns the next packet without its fixed header.
func (d *device) receive(first byte) []byte {
	got, err := d.in.ReadByte()
	must.OK(d.s.t, err)
	must.Equal(d.s.t, got, first)
	size, err := binary.ReadUvarint(d.in)
	must.OK(d.s.t, err)
	rest := make([]byte, size)
	_, err = io.ReadFull(d.in, rest)
	must.OK(d.s.t, err)
	return rest
}

func (d *device) subscribe(filter string, qos byte) {
	d.send(subscribe, []byte{0, 1}, text(filter), []byte{qos})
	must.Equal(d.s.t, d.receive(suback)[2], qos)
}

// subscribeAll takes as many subscriptions as the site's size says, one after the other.
func (d *device) subscribeAll() {
	for i := range d.s.size {
		d.subscribe(fmt.Sprint("site/", i, "/+"), 1)
	}
}

func subscribeMQTT(s *site) float64 {
	gateway, _ := connectDevice(s, 0, "gateway")
	return s.once(s.size, gateway.subscribeAll)
}

// A session reconnects to the nodes in turn. An operation is one of its subscriptions.
func resumeMQTT(s *site) float64 {
	gateway, _ := connectDevice(s, 0, "gateway")
	gateway.subscribeAll()
	at := 0
	return s.repeat(func() {
		at++
		next, resumed := connectDevice(s, at, "gateway")
		must.Equal(s.t, resumed, true)
		must.OK(s.t, gateway.conn.Close())
		gateway = next
	}) / float64(s.size)
}

// devices has many clients that publish in turn, each to 40 topics of its own. If they are restricted, a topic
// permission keeps each device to those topics. An operation is one message.
func devices(restricted bool) workload {
	return func(s *site) float64 {
		const burst = 100
		if restricted {
			s.ask(http.MethodPut, "/api/topic-permissions/VHOST/guest", object{"exchange": "amq.topic", "write": `^devices\.{client_id}\..*`, "read": ".*"})
		}
		server, _ := connectDevice(s, 0, "server")
		server.subscribe("#", 0)
		all := make([]*device, s.size)
		for i := range all {
			all[i], _ = connectDevice(s, i, fmt.Sprint("d", i))
		}
		sent := 0
		sendBurst := func() {
			for range burst {
				i, round := sent%s.size, sent/s.size
				all[i].send(publish, text(fmt.Sprint("devices/d", i, "/sensor", round%40)), body)
				sent++
			}
			for range burst {
				server.receive(publish)
			}
		}
		for sent < s.size {
			sendBurst()
		}
		return s.repeat(sendBurst) / burst
	}
}
