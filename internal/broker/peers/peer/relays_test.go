package peer_test

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/broker/parttest"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster"
)

func TestOwnRelays_ShortRelaysShareAConnection(t *testing.T) {
	withPair(t, func(t *testing.T, a, b *parttest.Member) {
		const many = 3 * peer.MaxOwnRelays
		own := make(chan struct{}, 2*many)
		drain := func(_ cluster.Peer, conn net.Conn) { _, _ = io.Copy(io.Discard, conn) }
		b.Node.HandleShared("relay", drain)
		b.Node.Handle("relay", func(from cluster.Peer, conn net.Conn) { // replaces the form that is not shared
			own <- struct{}{}
			drain(from, conn)
		})
		var relays peer.OwnRelays
		for seconds := 1; seconds <= 2; seconds++ {
			for range many {
				_, hangUp, err := relays.Dial(t.Context(), a.Node, "1", "relay")
				if err != nil {
					t.Fatal(err)
				}
				hangUp()
				synctest.Wait()
			}
			time.Sleep(time.Second)
			synctest.Wait()
			if want := seconds * peer.MaxOwnRelays; len(own) != want {
				t.Fatalf("%d connections of their own in %d s, want %d", len(own), seconds, want)
			}
		}
	})
}
