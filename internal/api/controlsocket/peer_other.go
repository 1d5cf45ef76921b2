//go:build !linux

package controlsocket

import "net"

// peerOf cannot identify peers on this system. Only the socket's file mode keeps other users out.
func peerOf(*net.UnixConn) (Peer, error) { return Peer{UID: -1, User: "owner"}, nil }
