// Package client10 is the client's side of an AMQP 1.0 connection with one session, for shovels and the load generator.
//
// It starts no goroutine. By default a call that has to wait for the broker reads the connection itself. A caller with
// a reader of its own passes each frame to [Session.Handle], and replaces Session.Wait.
package client10
