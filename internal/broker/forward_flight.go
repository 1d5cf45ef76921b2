package broker

import "amqpd/internal/broker/queues/retry"

// The goroutine that publishes a dead letter or a delayed message serves a client or all timers, so it
// waits only briefly for another node. After that the message waits with its source's retries, which
// pick up the node's answer. It is not sent again unless that answer leaves its outcome unknown.

// flightPause is the time between two checks for the answer, in milliseconds.
const flightPause = 50

// flightOf returns the flight of the batch's message i.
func (t *batch) flightOf(i int) retry.Flight {
	return retry.Flight{Queue: t.queueOf(int32(i)).id, Acks: t.msgs[i].remote, Msg: i}
}
