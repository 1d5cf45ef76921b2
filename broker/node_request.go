package broker

import (
	"context"
	"encoding/gob"
	"net"
	"time"

	"amqpd/cluster"
)

// askRoundTrips is how many round trips a question takes on a new, encrypted connection.
const askRoundTrips = 5

// ask puts a question to another node. It gives up when the broker stops or the timeout expires. The timeout is
// extended by the round trips to that node, so a distant node has as long to answer as a near one.
func ask[A, Q any](b *Broker, node, service string, timeout time.Duration, question Q) (answer A, err error) {
	for _, m := range b.cluster.Members() {
		if m.ID == node {
			timeout += askRoundTrips * m.RoundTrip
		}
	}
	ctx, cancel := context.WithTimeout(b.ending, timeout)
	defer cancel()
	conn, err := b.cluster.Dial(ctx, node, service)
	if err != nil {
		return answer, err
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	defer conn.Close()
	if err = gob.NewEncoder(conn).Encode(question); err == nil {
		err = gob.NewDecoder(conn).Decode(&answer)
	}
	if err != nil && ctx.Err() != nil { // which has closed the connection
		err = ctx.Err()
	}
	return answer, err
}

// answering serves a service that ask asks, with an answer to each question.
func answering[Q, A any](b *Broker, timeout time.Duration, answer func(Q) A) func(cluster.Peer, net.Conn) {
	return func(_ cluster.Peer, conn net.Conn) {
		if !b.incoming.add(conn) {
			return
		}
		defer b.incoming.remove(conn)
		_ = conn.SetDeadline(time.Now().Add(timeout))
		var question Q
		if gob.NewDecoder(conn).Decode(&question) == nil {
			_ = gob.NewEncoder(conn).Encode(answer(question))
		}
	}
}
