// Package badclients tests amqpd against badly behaved clients. They send garbage and partial frames, leave
// handshakes unfinished, declare bodies that never arrive, nest tables deeply, stop reading, and
// disconnect at the worst moment.
//
// Every test starts its own node, records the process's resource usage, abuses the node, and then
// checks three things:
//
//	the abuser       gets the right error, or no reply
//	other clients    are unaffected: a new client can publish and get
//	the process      returns to its earlier memory, goroutines and open files
//
//	abuser ──bytes──> amqpd <──RabbitMQ's client── alive
//	                     └── /proc, pprof ── Returns
//
// The abuser writes raw bytes (wire_test.go), because no client library would send them. The replies
// to individual malformed frames are tested in test/protocol/amqp091.
package badclients
