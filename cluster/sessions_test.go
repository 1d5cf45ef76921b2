package cluster

import (
	"testing"
	"testing/synctest"
)

// A process that begins to serve while a heartbeat is being made waits for the answer to one that
// says so: else the leader lets others go on that this process is behind.
func TestSession_ReaderWaitsForABeatThatKnows(t *testing.T) {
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
				t.Error("the answer to a heartbeat that says nothing of it will do")
			}
		}
		if s.readers[0].seq == 0 {
			t.Error("no heartbeat will do")
		}
	})
}
