// Package parttest has what the tests of the broker and its parts share: sockets, waits, and nodes without a broker.
package parttest
