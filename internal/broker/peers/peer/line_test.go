package peer_test

import (
	"context"
	"encoding/gob"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"amqpd/internal/broker/parttest"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster"
)

// An earlier release sends one reply on a stream.
func TestAskOften_KeepsItsStreamWhileThatLasts(t *testing.T) {
	const requests = 6
	for _, replies := range []int{1, 3, requests} {
		withPair(t, func(t *testing.T, a, b *parttest.Member) {
			var streams atomic.Int32
			b.Node.HandleShared("echo", func(_ cluster.Peer, conn net.Conn) {
				streams.Add(1)
				in, out := gob.NewDecoder(conn), gob.NewEncoder(conn)
				for i, n := 0, 0; i < replies && in.Decode(&n) == nil; i++ {
					_ = out.Encode(n)
				}
			})
			for i := range requests {
				got, err := peer.AskOften[int](a.Node, "1", "echo", time.Second, i)
				if got != i || err != nil {
					t.Errorf("request %d: got %d, %v", i, got, err)
				}
			}
			if int(streams.Load()) != requests/replies {
				t.Errorf("%d streams with %d replies each", streams.Load(), replies)
			}
		})
	}
}

func TestAskOften_NeverGetsAnEarlierReply(t *testing.T) {
	withPair(t, func(t *testing.T, a, _ *parttest.Member) {
		const timeout = 3 * time.Second
		for _, d := range []time.Duration{time.Second, 0, timeout + 1, 2 * time.Second} {
			got, err := peer.AskOften[string](a.Node, "1", "sleep", timeout, d)
			if errors.Is(err, context.DeadlineExceeded) != (d > timeout) || d < timeout && got != d.String() {
				t.Errorf("%v: got %q, %v", d, got, err)
			}
		}
	})
}
