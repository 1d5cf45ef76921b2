// Package stomp tests STOMP against real processes: its frames, messages to and from AMQP, crashes, and clusters.
// TLS is tested in package server, and real clients in test/compat/clients.
package stomp
