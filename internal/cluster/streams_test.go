package cluster

import (
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// A burst of dials neither fails nor takes all of the peer's places for handshakes.
func TestStreams_BurstOfDials(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		a, b, _ := w.three()
		var most atomic.Int32
		b.Handle("s", func(_ Peer, conn net.Conn) {
			defer conn.Read(make([]byte, 1))
			if len(b.streams.waiting) > maxHandshakes/2 {
				most.Store(int32(len(b.streams.waiting)))
			}
		})
		var all sync.WaitGroup
		for range maxHandshakes + 50 {
			all.Go(func() {
				conn, err := a.Dial(t.Context(), b.config.ID, "s")
				if err != nil {
					t.Error(err)
					return
				}
				conn.Close()
			})
		}
		all.Wait()
		if n := most.Load(); n > 0 {
			t.Errorf("%d handshakes at once", n)
		}
	})
}

// A connection that finds all places for handshakes taken waits for one.
func TestStreams_HandshakeWaitsForAPlace(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		a, b, _ := w.three()
		b.Handle("s", func(_ Peer, conn net.Conn) { conn.Read(make([]byte, 1)) })
		for range maxHandshakes {
			b.streams.waiting <- struct{}{}
		}
		time.AfterFunc(handshakeQueueTimeout/2, func() {
			for range maxHandshakes {
				<-b.streams.waiting
			}
		})
		if conn, err := a.Dial(t.Context(), b.config.ID, "s"); err != nil {
			t.Error(err)
		} else {
			conn.Close()
		}
		pass(handshakeQueueTimeout)
	})
}
