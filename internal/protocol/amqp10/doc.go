// Package amqp10 is AMQP 1.0 as RabbitMQ 4 speaks it, with what JMS clients need in addition.
//
//	AMQP 1.0                  in the broker                           file
//	session                   a channel in confirm mode               session.go
//	link to the broker        mandatory publishes                     target.go, publish.go, confirm.go
//	link from the broker      a consumer with credit                  source.go, deliver.go, settle.go
//	subscription to a topic   a queue with a binding                  subscription.go
//	what only JMS gets                                                jms.go
//	transaction               kept here until its commit              transaction.go
//	management request        a method of 0-9-1                       management*.go
//
// The broker uses the client's own channel numbers and handles. Frames are in internal/protocol/amqp10/frame, and the stored form
// of a message is in internal/message/amqp10.
//
// # Flow control
//
// Queues obey link credit. The session window counts frames and can close within a message, so only this package knows
// it: it keeps the deliveries that were already chosen, in order, and pauses the channel until they are out. During an
// alarm it closes its own window instead of not reading, so the client's consumers go on (admit.go). What links
// and waiting deliveries keep is counted and limited (limits.go).
//
// # Concurrency
//
// The reader and the Encoder share the fields that are marked as guarded by conn.mu. A frame with such state is encoded
// under that lock (session.emit), so it is never older than the frames before it.
//
// The broker may end a session or the connection during any call to it. session.check turns that into errEnded. The
// functions of conn.later never interrupt a frame, but another session's frames may run while one waits (tasks.go).
package amqp10
