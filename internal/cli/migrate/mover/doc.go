// Package mover moves the messages of a queue from a RabbitMQ node (the source) into the queue
// of the same name on a node of amqpd (the target), in order and with their properties, exchange
// and routing key.
//
// Messages move in batches. One batch takes four steps:
//
//	target   write a checkpoint that counts the attempt
//	source   take the batch, and nothing beyond it
//	target   commit the batch together with a checkpoint that lists its fingerprints
//	source   acknowledge the batch
//
// A message is acknowledged only after the target has committed it, so a crash loses none. A crash
// between the last two steps leaves the batch on both nodes. The next run recognises its messages by
// the checkpoint, and acknowledges them without publishing them again (checkpoint.go). Where the evidence
// is not conclusive it publishes them again and says so: a duplicate is preferred to a loss.
//
// These rules protect the source:
//
//   - Nothing is published there, so its alarms block nothing and its policies have nothing to act on.
//   - An auto-delete queue is read with basic.get, because it is deleted when a consumer leaves.
//   - A queue that has a consumer is skipped. That is checked before every batch.
//   - Messages are requeued only when the channel closes, which keeps their order. After basic.nack a quorum
//     queue puts them at its tail.
//   - Requeueing counts towards a delivery limit. Under a limit, previously delivered messages are taken one at
//     a time, and the queue is skipped after maxAttempts attempts that moved nothing.
//
// An exclusive queue on each node is the lock of a move (link.go). It keeps two runs apart, and makes a run wait
// until both nodes have noticed the end of an earlier one.
//
// The way back, with Mover.ToRabbitMQ, takes the same steps (rabbitmq.go). RabbitMQ's commits are not atomic across queues, so
// a checkpoint there proves nothing: it only counts attempts and possible duplicates. A batch is acknowledged only by the run that
// has seen its commit succeed.
//
// A stream is only read, so it needs none of this (stream.go). The caller stores its chunks on the target. On the way back its
// messages are published with their offsets, and the end of the target's stream shows where to resume (stream_back.go).
package mover
