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

// ask puts a question to another node. It gives up when the broker stops, or after patience beyond the time that
// the network needs.
func ask[A, Q any](b *Broker, node, service string, patience time.Duration, question Q) (answer A, err error) {
	for _, m := range b.cluster.Members() {
		if m.ID == node {
			patience += askRoundTrips * m.RoundTrip
		}
	}
	ctx, cancel := context.WithTimeout(b.ending, patience)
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
func answering[Q, A any](b *Broker, patience time.Duration, answer func(Q) A) func(cluster.Peer, net.Conn) {
	return func(_ cluster.Peer, conn net.Conn) {
		if !b.incoming.add(conn) {
			return
		}
		defer b.incoming.remove(conn)
		_ = conn.SetDeadline(time.Now().Add(patience))
		var question Q
		if gob.NewDecoder(conn).Decode(&question) == nil {
			_ = gob.NewEncoder(conn).Encode(answer(question))
		}
	}
}
