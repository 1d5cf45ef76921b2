// Package controlsocket is the node's end of the Unix socket in its data directory, through which the commands on the
// same machine reach the node without a password. Package nodeclient is the other end.
package controlsocket
