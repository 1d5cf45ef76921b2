package amqp091

import (
	"testing"
	"testing/synctest"
	"time"

	"amqpd/amqp"
)

func TestPause_NotWhileAChannelWaitsForEachConfirm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFakeBroker(t)
		b.feed(amqp.ConfirmSelect{}.Append(amqp.ConfirmSelect{}.Append(handshake(), 1), 2), 100)
		// pauses floods channel 1 for 100 ms, with some publishes of channel 2 in each read.
		pauses := func(beside int) (count int) {
			read := appendPublish(appendPublish(nil, 1, nil), 1, nil)
			for range beside {
				read = appendPublish(read, 2, nil)
			}
			for range 2000 {
				p, err := b.codec.Decode(read)
				if err != nil {
					t.Fatal(err)
				}
				if p.Pause > 0 {
					count++
				}
				time.Sleep(50 * time.Microsecond)
			}
			return count
		}
		for i, step := range []struct {
			beside int
			paused bool
		}{{0, true}, {1, false}, {0, false}, {2, true}, {1, false}} {
			count := pauses(step.beside)
			if (count >= loneReads) != step.paused {
				t.Errorf("step %d, %+v: %d pauses", i, step, count)
			}
		}
		b.feed(amqp.ChannelClose{}.Append(nil, 2), 100)
		if pauses(0) == 0 {
			t.Error("a closed channel still prevents pauses")
		}
	})
}
