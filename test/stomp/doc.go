// Package stomp tests STOMP against real processes: its frames, messages to and from AMQP, crashes, and clusters.
// TLS is tested in cmd/amqpd, and real clients in test/suites.
package stomp
