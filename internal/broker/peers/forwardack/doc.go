// Package forwardack acknowledges the messages that another node has forwarded: in order, and many with one ack.
//
// The goroutine that completes a batch usually writes its ack too. That is the receiver, the store's committer, or the
// reader of the last replica's report (writer.go). The Writer's own goroutine takes over for nacks and for batches that
// are late (slow.go).
//
// A queue with too few replicas, or whose delete is undecided, may confirm nothing for a long time and must not hold up other queues, so the ack for its
// messages is postponed under a ticket and follows later.
package forwardack
