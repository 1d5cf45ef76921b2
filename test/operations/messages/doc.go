// Package messages runs amqpd publish and amqpd consume as processes: with real pipes and signals, with TLS, against the last
// release, and while the command or its node is killed. The tests of internal/cli have the cases that need no process.
// TestExample runs the example of docs/reference/cli.md, which also has the other commands for people.
//
// The tests that kill run KILL_ROUNDS rounds, by default 6, at moments that TEST_SEED chooses.
package messages
