// Package backup writes an archive of a running cluster, and checks the blocks of one that is restored.
//
// A backup is a snapshot of every queue, which the queue's leader ends while no message moves between
// queues. A snapshot copies the queue's index in steps and holds a store reference to each message, so clients
// carry on while the messages are read. The node that was asked coordinates the others (serve.go) and
// writes the archive. The broker takes each step and stores restored messages, under its own locks.
//
// An increment for a standby is made in the same way (increment.go). Its snapshots leave out the entries that the
// standby has, and end when their share of a budget is spent (serve_snapshots.go).
package backup
