// Package admission limits the CPU time that clients can take before they have logged in, for password hashes and TLS
// handshakes. Go schedules goroutines fairly, so thousands of them would otherwise leave next to nothing for messages and
// for the heartbeats between nodes.
//
// A slot is for computing. Its holder must not wait for the network.
package admission
