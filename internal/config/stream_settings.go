package config

import (
	"cmp"
	"errors"
	"math"
	"net"
	"strconv"
	"strings"

	"amqpd/internal/config/parse"
	"amqpd/internal/config/rabbitconf"
	"amqpd/internal/policy"
	"amqpd/internal/protocol"
	"amqpd/internal/protocol/stream"
)

// streamSettings configure the stream protocol. Streams over AMQP need none of them.
type streamSettings struct {
	plugin            bool             // open usualStreamAddress if listen is empty
	closed            bool             // but not if this is set
	listen, TLSListen []string         // host:port lists
	Plain, TLS        protocol.Address // as advertised; a zero part is derived from the listener
	FrameMax          uint32           // bytes
	Heartbeat         uint16           // seconds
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
		set:     into(func(c *Config) *bool { return &c.Stream.plugin }, parse.Bool),
	},
	{
		key: "stream-listen", kind: "addresses",
		changes: atStart,
		doc:     "host:port list for clients of the stream protocol, usually " + usualStreamAddress + "; none keeps the port closed even with stream-protocol",
		rabbit:  rabbitKeys{keys: "stream.listeners.tcp stream.listeners.tcp.$name", text: rabbitconf.ListenersOrNone},
		set: func(c *Config, text string) (err error) {
			if c.Stream.closed = text == "none"; !c.Stream.closed {
				c.Stream.listen, err = parse.Addresses(text)
			}
			return err
		},
	},
	{
		key: "stream-tls-listen", kind: "addresses",
		changes: atStart,
		doc:     "host:port list for clients of the stream protocol with TLS, usually :5551; has the certificates and checks of amqps-listen; empty disables it",
		rabbit:  rabbitKeys{keys: "stream.listeners.ssl stream.listeners.ssl.$name", text: rabbitconf.Listeners},
		set:     into(func(c *Config) *[]string { return &c.Stream.TLSListen }, parse.Addresses),
	},
	{
		key: "stream-advertised-host", kind: "name",
		changes: atStart,
		doc:     "host at which stream clients are told to reach this node; empty means the listener's host, or that of node-name if it listens on all interfaces",
		rabbit:  rabbitKeys{keys: "stream.advertised_host"},
		set:     into(func(c *Config) *string { return &c.Stream.Plain.Host }, advertisedHost),
	},
	{
		key: "stream-advertised-port", kind: "number", def: "0",
		changes: atStart,
		doc:     "port at which stream clients are told to reach this node; 0 means the listener's",
		rabbit:  rabbitKeys{keys: "stream.advertised_port"},
		set:     into(func(c *Config) *uint16 { return &c.Stream.Plain.Port }, parse.Number[uint16](0, math.MaxUint16)),
	},
	{
		key: "stream-advertised-tls-host", kind: "name",
		changes: atStart,
		doc:     "like stream-advertised-host, for clients with TLS; empty means the same",
		rabbit:  rabbitKeys{keys: "stream.advertised_tls_host"},
		set:     into(func(c *Config) *string { return &c.Stream.TLS.Host }, advertisedHost),
	},
	{
		key: "stream-advertised-tls-port", kind: "number", def: "0",
		changes: atStart,
		doc:     "like stream-advertised-port, for clients with TLS",
		rabbit:  rabbitKeys{keys: "stream.advertised_tls_port"},
		set:     into(func(c *Config) *uint16 { return &c.Stream.TLS.Port }, parse.Number[uint16](0, math.MaxUint16)),
	},
	{
		key: "stream-frame-max", kind: "number", def: strconv.Itoa(stream.DefaultFrameMax), unit: "bytes",
		changes: atStart,
		doc:     "frame size proposed to stream clients, which limits their batches; 0 proposes no limit; the node accepts any frame up to max-message-size",
		rabbit:  rabbitKeys{keys: "stream.frame_max"},
		set:     into(func(c *Config) *uint32 { return &c.Stream.FrameMax }, parse.Number[uint32](0, policy.MaxLargeBody)),
	},
	{
		key: "stream-heartbeat", kind: "number", def: strconv.Itoa(stream.DefaultHeartbeat), unit: "seconds",
		changes: atStart,
		doc:     "heartbeat interval proposed to stream clients; 0 proposes none",
		rabbit:  rabbitKeys{keys: "stream.heartbeat"},
		set:     into(func(c *Config) *uint16 { return &c.Stream.Heartbeat }, parse.Number[uint16](0, math.MaxUint16)),
	},
}

func advertisedHost(text string) (string, error) {
	if _, _, err := net.SplitHostPort(text); err == nil || len(text) > 255 || strings.ContainsAny(text, " /") {
		return "", errors.New("is not a host name or an IP address without a port")
	}
	return text, nil
}

// StreamAddresses returns where the stream protocol is served without TLS.
func (c *Config) StreamAddresses() []string {
	s := &c.Stream
	if len(s.listen) == 0 && s.plugin && !s.closed {
		return []string{cmp.Or(c.usualListen, usualStreamAddress)}
	}
	return s.listen
}
