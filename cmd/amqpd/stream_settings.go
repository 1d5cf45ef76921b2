package main

import (
	"cmp"
	"errors"
	"math"
	"net"
	"strconv"
	"strings"

	"amqpd/policy"
	"amqpd/protocol"
	"amqpd/protocol/stream"
	"amqpd/rabbitmq"
)

// streamSettings configure the stream protocol. Streams over AMQP need none of them.
type streamSettings struct {
	plugin            bool             // open usualStreamAddress if listen is empty
	closed            bool             // but not if this is set
	listen, tlsListen []string         // host:port lists
	plain, tls        protocol.Address // as advertised; a zero part is derived from the listener
	frameMax          uint32           // bytes
	heartbeat         uint16           // seconds
}

const (
	usualStreamAddress = ":5552"
	streamPlugin       = "rabbitmq_stream"
)

var streamRows = []setting{
	{
		key: "stream-protocol", kind: "switch", def: "false",
		changes: immediately,
		doc:     "serve the stream protocol on " + usualStreamAddress + " if stream-listen is empty; on if RabbitMQ's plugin list has rabbitmq_stream or rabbitmq_stream_management",
		rabbit:  byOptionalPlugin(streamPlugin),
		set:     into(func(c *config) *bool { return &c.stream.plugin }, yesOrNo),
	},
	{
		key: "stream-listen", kind: "addresses",
		changes: atStart,
		doc:     "host:port list for clients of the stream protocol, usually " + usualStreamAddress + "; none keeps the port closed even with stream-protocol",
		rabbit:  rabbitKeys{keys: "stream.listeners.tcp stream.listeners.tcp.$name", text: listenersOrNone},
		set: func(c *config, text string) (err error) {
			if c.stream.closed = text == "none"; !c.stream.closed {
				c.stream.listen, err = addresses(text)
			}
			return err
		},
	},
	{
		key: "stream-tls-listen", kind: "addresses",
		changes: atStart,
		doc:     "host:port list for clients of the stream protocol with TLS, usually :5551; has the certificates and checks of amqps-listen; empty disables it",
		rabbit:  rabbitKeys{keys: "stream.listeners.ssl stream.listeners.ssl.$name", text: listeners},
		set:     into(func(c *config) *[]string { return &c.stream.tlsListen }, addresses),
	},
	{
		key: "stream-advertised-host", kind: "name",
		changes: atStart,
		doc:     "host at which stream clients are told to reach this node; empty means the listener's host, or that of node-name if it listens on all interfaces",
		rabbit:  rabbitKeys{keys: "stream.advertised_host"},
		set:     into(func(c *config) *string { return &c.stream.plain.Host }, advertisedHost),
	},
	{
		key: "stream-advertised-port", kind: "number", def: "0",
		changes: atStart,
		doc:     "port at which stream clients are told to reach this node; 0 means the listener's",
		rabbit:  rabbitKeys{keys: "stream.advertised_port"},
		set:     into(func(c *config) *uint16 { return &c.stream.plain.Port }, number[uint16](0, math.MaxUint16)),
	},
	{
		key: "stream-advertised-tls-host", kind: "name",
		changes: atStart,
		doc:     "like stream-advertised-host, for clients with TLS; empty means the same",
		rabbit:  rabbitKeys{keys: "stream.advertised_tls_host"},
		set:     into(func(c *config) *string { return &c.stream.tls.Host }, advertisedHost),
	},
	{
		key: "stream-advertised-tls-port", kind: "number", def: "0",
		changes: atStart,
		doc:     "like stream-advertised-port, for clients with TLS",
		rabbit:  rabbitKeys{keys: "stream.advertised_tls_port"},
		set:     into(func(c *config) *uint16 { return &c.stream.tls.Port }, number[uint16](0, math.MaxUint16)),
	},
	{
		key: "stream-frame-max", kind: "number", def: strconv.Itoa(stream.DefaultFrameMax), unit: "bytes",
		changes: atStart,
		doc:     "frame size proposed to stream clients, which limits their batches; 0 proposes no limit; the node accepts any frame up to max-message-size",
		rabbit:  rabbitKeys{keys: "stream.frame_max"},
		set:     into(func(c *config) *uint32 { return &c.stream.frameMax }, number[uint32](0, policy.MaxLargeBody)),
	},
	{
		key: "stream-heartbeat", kind: "number", def: strconv.Itoa(stream.DefaultHeartbeat), unit: "seconds",
		changes: atStart,
		doc:     "heartbeat interval proposed to stream clients; 0 proposes none",
		rabbit:  rabbitKeys{keys: "stream.heartbeat"},
		set:     into(func(c *config) *uint16 { return &c.stream.heartbeat }, number[uint16](0, math.MaxUint16)),
	},
}

// listenersOrNone is like listeners, but keeps the value "none".
func listenersOrNone(found []rabbitmq.Entry) (string, bool) {
	text, is := listeners(found)
	return cmp.Or(text, "none"), is
}

func advertisedHost(text string) (string, error) {
	if _, _, err := net.SplitHostPort(text); err == nil || len(text) > 255 || strings.ContainsAny(text, " /") {
		return "", errors.New("is not a host name or an IP address without a port")
	}
	return text, nil
}

// streamAddresses returns where the stream protocol is served without TLS.
func (c *config) streamAddresses() []string {
	s := &c.stream
	if len(s.listen) == 0 && s.plugin && !s.closed {
		return []string{cmp.Or(c.usualListen, usualStreamAddress)}
	}
	return s.listen
}

// streamAddress completes the address that clients are told for a list of listeners. It is zero if none is
// open. configured has their addresses as they were written.
func streamAddress(given protocol.Address, configured []string, open []net.Listener, node string) protocol.Address {
	if len(open) == 0 {
		return protocol.Address{}
	}
	host, _, _ := net.SplitHostPort(configured[0])
	if everywhere(host) {
		_, host, _ = strings.Cut(node, "@")
	}
	bound := open[0].Addr().(*net.TCPAddr)
	return protocol.Address{Host: cmp.Or(given.Host, host), Port: cmp.Or(given.Port, uint16(bound.Port))}
}

// advertiseStreams tells the broker where stream clients reach this node.
func (p *process) advertiseStreams(c *config, open map[string][]net.Listener) {
	s := &c.stream
	tls := protocol.Address{Host: cmp.Or(s.tls.Host, s.plain.Host), Port: s.tls.Port}
	p.node.SetStreamAddresses(streamAddress(s.plain, c.streamAddresses(), open["stream-listen"], c.nodeName),
		streamAddress(tls, s.tlsListen, open["stream-tls-listen"], c.nodeName))
}

// serveStreams accepts clients of the stream protocol until l is closed.
func (p *process) serveStreams(l net.Listener) error {
	return p.node.ServeProtocol(l, p.streams.Protocol())
}
