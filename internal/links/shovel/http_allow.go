package shovel

import (
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// AllowList is the setting shovel-http-allow: the destinations to which HTTP shovels may connect. Without it, whoever may set a
// shovel could make the node call any service that the node can reach. The zero value allows nothing.
type AllowList []allowed

// allowed is a host name or a range of addresses.
type allowed struct {
	name      string
	addresses netip.Prefix
	port      uint16 // 0 means any
}

var hostName = regexp.MustCompile(`^([a-z0-9_-]+\.)*[a-z0-9_-]*[a-z_][a-z0-9_-]*$`)

// internalName matches the names that nobody outside the operator's network can own.
var internalName = regexp.MustCompile(`^[^.]+$|\.(localhost|local|internal|svc|home\.arpa)$`)

// otherInternalRanges has the addresses that lead into a local network, although netip calls them neither private nor local.
var otherInternalRanges = []netip.Prefix{
	netip.MustParsePrefix("0.0.0.0/8"), netip.MustParsePrefix("100.64.0.0/10"), netip.MustParsePrefix("198.18.0.0/15"),
	netip.MustParsePrefix("64:ff9b:1::/48"),
}

// ParseAllowList parses host names, addresses and ranges of addresses, each with an optional port.
func ParseAllowList(items []string) (list AllowList, err error) {
	for _, item := range items {
		a, ok := parseAllowed(item)
		if !ok {
			return nil, fmt.Errorf("has %q, which is not a host or a range with an optional port, such as hooks.example.com, 127.0.0.1:8080 or 10.0.0.0/8", item)
		}
		list = append(list, a)
	}
	return list, nil
}

func parseAllowed(text string) (a allowed, ok bool) {
	host, port, err := net.SplitHostPort(text)
	if err != nil {
		host = strings.TrimSuffix(strings.TrimPrefix(text, "["), "]")
	} else {
		n, err := strconv.ParseUint(port, 10, 16)
		if err != nil || n == 0 {
			return a, false
		}
		a.port = uint16(n)
	}
	if address, err := netip.ParseAddr(host); err == nil {
		address = plainAddress(address)
		a.addresses = netip.PrefixFrom(address, address.BitLen())
		return a, true
	}
	if a.addresses, err = netip.ParsePrefix(host); err == nil {
		return a, true
	}
	a.name = plainName(host)
	return a, hostName.MatchString(a.name)
}

func plainName(host string) string { return strings.TrimSuffix(strings.ToLower(host), ".") }

func plainAddress(a netip.Addr) netip.Addr { return a.Unmap().WithZone("") }

// notAllowedError names the value that the setting lacks.
type notAllowedError struct{ destination, add string }

func (e *notAllowedError) Error() string {
	return fmt.Sprintf("HTTP shovels may not connect to %s: add %s to the setting shovel-http-allow on every node", e.destination, e.add)
}

func (l AllowList) has(port uint16, matches func(allowed) bool) bool {
	return slices.ContainsFunc(l, func(a allowed) bool { return (a.port == 0 || a.port == port) && matches(a) })
}

// checkHost refuses the host of a URL if the list cannot allow it, whatever address it resolves to.
func (l AllowList) checkHost(host string, port uint16) error {
	if address, err := netip.ParseAddr(host); err == nil {
		return l.checkAddress(host, netip.AddrPortFrom(address, port))
	}
	if l.has(port, func(a allowed) bool { return a.name == plainName(host) || a.addresses.IsValid() }) {
		return nil
	}
	destination := net.JoinHostPort(plainName(host), strconv.Itoa(int(port)))
	return &notAllowedError{destination, destination}
}

// checkAddress decides about one of the addresses that the host of a URL has resolved to.
func (l AllowList) checkAddress(host string, to netip.AddrPort) error {
	name, address, port := plainName(host), plainAddress(to.Addr()), to.Port()
	if l.has(port, func(a allowed) bool { return a.addresses.Contains(address) }) {
		return nil
	}
	resolved := netip.AddrPortFrom(address, port).String()
	if _, err := netip.ParseAddr(host); err == nil {
		return &notAllowedError{resolved, resolved}
	}
	destination := name + " at " + resolved
	switch {
	case !nameVouchesFor(name, address):
		return &notAllowedError{destination, resolved}
	case !l.has(port, func(a allowed) bool { return a.name == name }):
		return &notAllowedError{destination, net.JoinHostPort(name, strconv.Itoa(int(port)))}
	}
	return nil
}

// nameVouchesFor reports whether listing a name is enough to allow an address. The owner of a public name could point it into the
// node's own network, so such a name vouches only for public addresses. No name vouches for a link-local address, where clouds
// serve their credentials.
func nameVouchesFor(name string, address netip.Addr) bool {
	if !address.IsGlobalUnicast() && !address.IsLoopback() {
		return false
	}
	internal := address.IsLoopback() || address.IsPrivate() || slices.ContainsFunc(otherInternalRanges, func(p netip.Prefix) bool { return p.Contains(address) })
	return !internal || internalName.MatchString(name)
}

// Check refuses the value of an HTTP shovel's parameter if the list cannot allow its destination. Any other value passes.
func (l AllowList) Check(value map[string]any) error {
	r := reader{value: value}
	e := r.endpoint()
	if e == nil || e.url == nil {
		return nil
	}
	return l.checkHost(e.url.Hostname(), e.port)
}
