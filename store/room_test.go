package store

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/race"
)

// Whatever the sizes of the messages, those that get room are written, and so is a settlement behind them.
func TestClaimedMessagesFit(t *testing.T) {
	for seed := range race.Pick(uint64(60), 5) {
		synctest.Test(t, func(t *testing.T) {
			rnd, drive := rand.New(rand.NewPCG(seed, 0)), disk.NewMemoryFS()
			s := open(t, crashOptions(t, drive, SyncAlways))
			defer closeStore(t, s)
			s.RecoveryDone()
			drive.Limit(16*testSegmentSize + rnd.Int64N(testSegmentSize))
			defer drive.Limit(0)

			size := testSegmentSize/8 + rnd.IntN(2*testSegmentSize>>rnd.IntN(3))
			count := 20 * testSegmentSize / size
			for ; count > 0; count-- {
				room, fits := s.AwaitRoom(Need{count * size, size}, func(time.Duration) bool { return false })
				if fits {
					defer room.Release()
					break
				}
			}
			for range count {
				s.PutDurable(body(0, size), nil, nil)
				s.Settle(1, []Range{{1, 1}})
			}
			time.Sleep(time.Minute)
			if s.Durable() < s.End() || count*size < 5*testSegmentSize {
				t.Errorf("seed %d: %d messages of %d bytes got room, and %d bytes are not written", seed, count, size, s.End()-s.Durable())
			}
		})
	}
}
