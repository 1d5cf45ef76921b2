// Package backup writes an archive of a running cluster, and checks the blocks of one that is restored.
//
// A backup is a snapshot of every queue, taken by the queue's leader while no message moves between
// queues. A snapshot copies the queue's index and holds a store reference to each message, so clients
// carry on while the messages are read. The node that was asked coordinates the others (serve.go) and
// writes the archive. The broker takes the snapshots and stores restored messages, under its own locks.
package backup
