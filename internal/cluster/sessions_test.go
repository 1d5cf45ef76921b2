package cluster

import (
	"testing"
	"testing/synctest"
)

// A process that starts serving while a heartbeat is being built must wait for the answer to a
// heartbeat with Serving set. Otherwise the leader could complete proposals that this process has not
// applied.
func TestSession_ReaderWaitsForFreshHeartbeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s *session
		serving := false
		s = newSession(newClock(nil), func() heartbeat {
			b := heartbeat{Serving: serving}
			if !serving {
				serving = true
				go func() { _, _ = s.readIndex(t.Context()) }()
				synctest.Wait()
			}
			return b
		})
		for range 2 {
			b := s.next()
			if r := s.readers[0]; r.seq == b.Seq && !b.Serving {
				t.Error("the reader accepted the answer to a stale heartbeat")
			}
		}
		if s.readers[0].seq == 0 {
			t.Error("the reader accepted no heartbeat")
		}
	})
}
