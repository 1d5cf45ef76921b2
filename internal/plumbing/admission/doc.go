// Package admission limits the CPU time that clients can take with password hashes, TLS handshakes and costly HTTP
// requests. Go schedules goroutines fairly, so thousands of them would otherwise leave next to nothing for messages and
// for the heartbeats between nodes.
//
// A slot is for computing. Its holder must not wait for the network.
package admission
