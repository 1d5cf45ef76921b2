package broker

import "amqpd/internal/broker/queues/browse"

// This file has the shorthands that only tests use.

// ActOnMessages is like ActOnPositions, for messages that are named by Browsed.Seq. Such a number may stand for
// another message after a restart, or once the queue has been declared anew.
func (a *Agent) ActOnMessages(name string, action MessageAction, seqs []uint64) (done []uint64, err error) {
	return a.act(name, action, seqs, func(*localQueue) browse.Numbering { return browse.Numbering{} })
}

// HeadTimestamp is [Heads.Timestamp] for a single queue.
func (b *Broker) HeadTimestamp(vhost, name string) (seconds uint64, ok bool) {
	return b.Heads().Timestamp(vhost, name)
}
