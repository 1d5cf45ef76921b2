// Package diskuse says what takes the space on the disks of a cluster.
//
// It has two measures. Stored bytes belong to a virtual host and a queue, and are counted once, on the queue's leader.
// The size of a node's files includes replicas and what is yet to be compacted. It has no owner, because all queues
// share one log.
package diskuse
