package socket

import "net"

// Announced marks a listener that its owner adds to the node's list of listeners, and removes from it. The code that
// serves such a listener must not list it too. That code runs in a goroutine of its own, so its entry could come, or
// stay, after the owner has closed the port.
type Announced struct {
	net.Listener
}

// IsAnnounced reports whether the owner of l lists it.
func IsAnnounced(l net.Listener) bool {
	_, is := l.(Announced)
	return is
}
