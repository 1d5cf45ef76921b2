package mgmt

import (
	"net"
	"strconv"

	"amqpd/broker"
)

// link is a node's connection to another node (management-api §8.2).
type link struct {
	broker.Link
	read readout
}

// linkName identifies a link by the names of its two nodes.
type linkName struct{ from, to string }

var linkShape = shape[*link]{
	{"name", func(l *link) value { return str(l.Node) }},
	{"peer_addr", func(l *link) value { host, _ := splitAddress(l.Peer); return str(host) }},
	{"peer_port", func(l *link) value { _, port := splitAddress(l.Peer); return integer(port) }},
	{"sock_addr", func(l *link) value { host, _ := splitAddress(l.Own); return str(host) }},
	{"sock_port", func(l *link) value { _, port := splitAddress(l.Own); return integer(port) }},
	{"recv_bytes", func(l *link) value { return integer(l.Received) }},
	{"send_bytes", func(l *link) value { return integer(l.Sent) }},
	{"stats", func(l *link) value { return of(l.read.figures(linkReadings(&l.Link), l.read.node)) }},
}

// splitAddress splits a node's cluster address into host and port.
func splitAddress(address string) (host string, port int) {
	host, text, _ := net.SplitHostPort(address)
	port, _ = strconv.Atoi(text) // 0 if the node's address is unknown
	return host, port
}

func linkReadings(l *broker.Link) []reading {
	return []reading{{figLinkReceived, int64(l.Received)}, {figLinkSent, int64(l.Sent)}}
}

// links lists the node's connections to other nodes.
func (n *node) links() value {
	s := n.c.s.sampler
	all := make([]value, len(n.Links))
	for i, l := range n.Links {
		all[i] = linkShape.in(&link{l, readerOf(s, &s.links, linkName{n.Name, l.Node}, retainGlobal, n.read.windows)})
	}
	return list(all...)
}
