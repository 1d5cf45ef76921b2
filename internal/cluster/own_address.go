package cluster

import (
	"cmp"
	"context"
	"maps"
	"net"
	"slices"
	"strings"
	"time"
)

// This file determines the node's listen address and advertised address.

// ownAddresses holds the node's addresses, each as IP:port.
type ownAddresses struct {
	local      string // the address at which the node reaches itself
	advertised string // the address given to other nodes
	found      time.Time
}

// addressesNow returns the node's own addresses, which may change while it runs.
func (n *Node) addressesNow() ownAddresses {
	n.mu.Lock()
	own := n.own
	n.mu.Unlock()
	if own.local != "" && time.Since(own.found) <= gossipInterval {
		return own
	}
	ctx, cancel := context.WithTimeout(n.ctx, answerTimeout)
	defer cancel()
	host, port, _ := net.SplitHostPort(n.bound)
	if ip := net.ParseIP(host); ip == nil || ip.IsUnspecified() {
		host = n.findSource(ctx, port)
	}
	own.local = net.JoinHostPort(host, port)
	own.advertised, own.found = n.findAdvertised(ctx, host, port), time.Now()
	n.mu.Lock()
	n.own = own
	n.mu.Unlock()
	return own
}

// gossipAddress returns the node's advertised address.
func (n *Node) gossipAddress() string { return n.addressesNow().advertised }

// findAdvertised resolves Config.Advertise. The local host and port replace any missing part, and any
// name that is unresolved or resolves only to loopback.
func (n *Node) findAdvertised(ctx context.Context, localHost, localPort string) string {
	host, port, _ := net.SplitHostPort(n.config.Advertise)
	if host != "" && net.ParseIP(host) == nil {
		found, _ := n.names.find(ctx, host)
		found = slices.DeleteFunc(slices.Clone(found), isLoopback)
		slices.SortStableFunc(found, func(a, b string) int { return compareBool(isIPv6(a), isIPv6(b)) })
		if host = ""; len(found) > 0 {
			host = found[0]
		}
	}
	return net.JoinHostPort(cmp.Or(host, localHost), cmp.Or(port, localPort))
}

// findSource returns the source IP of a node that listens on all interfaces.
func (n *Node) findSource(ctx context.Context, port string) string {
	if ip := n.sourceTowardsPeers(ctx, port); ip != "" {
		return ip
	}
	return cmp.Or(n.config.Network.Source("192.0.2.1:9"), "127.0.0.1") // the source address of the default route
}

// sourceTowardsPeers returns the source IP for reaching the members, or else the nodes in Config.Join.
// It returns "" if no peer is known, and a loopback address only if all peers are on this machine.
func (n *Node) sourceTowardsPeers(ctx context.Context, ownPort string) string {
	loopback := ""
	towards := func(others []string) string {
		for _, other := range others {
			host, port, _ := net.SplitHostPort(other)
			if isLoopback(host) && port == ownPort { // this node's own name, which Debian maps to loopback in /etc/hosts
				continue
			}
			switch ip := n.config.Network.Source(other); {
			case isLoopback(ip):
				loopback = ip
			case net.ParseIP(ip) != nil:
				return ip
			}
		}
		return ""
	}
	n.mu.Lock()
	members := slices.Sorted(maps.Values(n.addresses))
	n.mu.Unlock()
	if ip := towards(members); ip != "" || loopback != "" { // avoid DNS, which may be slow
		return cmp.Or(ip, loopback)
	}
	others, _ := n.joinAddresses(ctx)
	ip := towards(others)
	return cmp.Or(ip, loopback)
}

// listenAddress returns Config.Listen, with one exception. If /etc/hosts maps its host name to
// loopback while the other nodes are on other machines, it returns the address that those nodes see.
func (n *Node) listenAddress() string {
	host, port, _ := net.SplitHostPort(n.config.Listen)
	if host == "" || net.ParseIP(host) != nil || strings.Contains(host, "localhost") {
		return n.config.Listen
	}
	found, _ := n.names.find(n.ctx, host)
	if len(found) == 0 || slices.ContainsFunc(found, func(ip string) bool { return !isLoopback(ip) }) {
		return n.config.Listen
	}
	ip := n.sourceTowardsPeers(n.ctx, port)
	if ip == "" || isLoopback(ip) {
		n.log.Warn("the name in cluster-listen has only a loopback address here, so no other machine can reach this node", "name", host, "address", found[0])
		return n.config.Listen
	}
	n.log.Info("the name in cluster-listen has only a loopback address here; listening on the address that other nodes see instead", "name", host, "address", ip)
	return net.JoinHostPort(ip, port)
}

func isLoopback(ip string) bool { return net.ParseIP(ip).IsLoopback() }

// isIPv6 reports whether ip, which has no port, is an IPv6 address.
func isIPv6(ip string) bool { return strings.Contains(ip, ":") }
