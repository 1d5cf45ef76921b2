package server

import (
	"cmp"
	"crypto/tls"
	"net"
	"strings"

	"amqpd/internal/api/limituse"
	"amqpd/internal/config"
	"amqpd/internal/config/parse"
	"amqpd/internal/protocol"
)

// pluginKinds returns the listeners of all config.ProtocolPlugins, ready to be served.
func (p *process) pluginKinds(c *config.Config) (kinds []listenerKind) {
	for _, l := range c.PluginListeners() {
		kind := listenerKind{name: l.Name, key: l.Key, on: l.On, addresses: l.Addresses, protocol: l.Protocol, proxied: l.Proxied}
		kind.serve = func(open net.Listener) error { return p.servePlugin(c, l, open) }
		switch {
		case l.Secure && l.Web:
			kind.tls = func(s *certificates) *tls.Config { return current(s.webSockets[l.Plugin]) }
		case l.Secure:
			kind.tls = (*certificates).listenerConfig
		}
		kinds = append(kinds, kind)
	}
	return kinds
}

// servePlugin accepts the clients of one of l's addresses until open is closed.
func (p *process) servePlugin(c *config.Config, l config.PluginListener, open net.Listener) error {
	setting, most := c.ConnectionLimit(l)
	if most > 0 {
		l.Open = p.limits.addListener(limituse.Key{Limit: setting, Scope: limituse.Listener, Name: open.Addr().String(), Node: c.NodeName}, most)
		defer p.limits.removeListener(l.Open)
	}
	return p.node.ServeProtocol(open, c.Served(l, p.node.Definitions))
}

// streamAddress completes the address that clients are told for a list of listeners. It is zero if none is
// open. configured has their addresses as they were written.
func streamAddress(given protocol.Address, configured []string, open []net.Listener, node string) protocol.Address {
	if len(open) == 0 {
		return protocol.Address{}
	}
	host, _, _ := net.SplitHostPort(configured[0])
	if parse.Everywhere(host) {
		_, host, _ = strings.Cut(node, "@")
	}
	bound := open[0].Addr().(*net.TCPAddr)
	return protocol.Address{Host: cmp.Or(given.Host, host), Port: cmp.Or(given.Port, uint16(bound.Port))}
}

// advertiseStreams tells the broker where stream clients reach this node.
func (p *process) advertiseStreams(c *config.Config, open map[string][]net.Listener) {
	s := &c.Stream
	tls := protocol.Address{Host: cmp.Or(s.TLS.Host, s.Plain.Host), Port: s.TLS.Port}
	p.node.SetStreamAddresses(streamAddress(s.Plain, c.StreamAddresses(), open["stream-listen"], c.NodeName),
		streamAddress(tls, s.TLSListen, open["stream-tls-listen"], c.NodeName))
}

// serveStreams accepts clients of the stream protocol until l is closed.
func (p *process) serveStreams(l net.Listener) error {
	return p.node.ServeProtocol(l, p.streams.Protocol())
}
