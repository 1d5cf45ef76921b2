package broker

import (
	"testing"
	"testing/synctest"
	"time"

	"amqpd/amqp"
	"amqpd/internal/api/archive"
	"amqpd/internal/plumbing/steady"
)

// withWrongTimers runs a test as in a process that has started with a wrong clock. That affects all brokers, so the test
// must not be parallel.
func withWrongTimers(t *testing.T, test func(t *testing.T)) {
	for name, by := range map[string]time.Duration{"late": -5 * time.Hour, "ahead": 5 * time.Hour} {
		t.Run(name, func(t *testing.T) {
			steady.Process{}.Step(by)
			t.Cleanup(func() { steady.Process{}.Step(-by) })
			test(t)
		})
	}
}

func TestClock_ClientsAndBackupsHaveWallTimes(t *testing.T) {
	withWrongTimers(t, func(t *testing.T) {
		b, inAnHour := open(t, Options{}), time.Now().Add(time.Hour)
		k := dial(t, b).guest()
		k.durable(1, "q", amqp.Table{{Key: "x-delayed-delivery", Value: amqp.Bool(true)}})
		later(k)
		k.confirms(1)
		due := amqp.Table{{Key: "x-opt-delivery-time", Value: amqp.Long(inAnHour.UnixMilli())}}
		k.publish(1, "", "q", &amqp.PropertyList{Headers: due}, "due")
		k.publish(1, "", "q", &amqp.PropertyList{Expiration: "3600000"}, "expires")
		k.publish(1, "later", "", delay(3_600_000), "delayed")
		k.awaitConfirms(1, 3)
		first, other := backUp(t, b), open(t, Options{})
		first.restore(t, other)
		for i, s := range []saved{first, backUp(t, other)} {
			if len(s.bodies()) != 3 {
				t.Errorf("backup %d has %v", i, s.bodies())
			}
			for _, block := range s.blocks {
				list, _ := archive.Parse(nil, block.Data)
				for _, m := range list {
					if off := time.UnixMilli(max(m.Time, m.Due)).Sub(inAnHour); off.Abs() > time.Hour/2 {
						t.Errorf("backup %d: %q is off by %v", i, m.Payload, off)
					}
				}
			}
		}
	})
}

func TestClock_AStartTimeSkipsNoMessage(t *testing.T) {
	var archives []saved
	recently := amqp.Timestamp(uint64(time.Now().Add(-time.Minute).Unix()))
	expectMessage := func(t *testing.T, b *Broker) {
		dial(t, b).guest().readStream("s", 1, argOffset, recently).receives("0:a")
		dial(t, b).guest().readStream("s", 1, argOffset, "1h").receives("0:a")
	}
	withWrongTimers(t, func(t *testing.T) {
		b := open(t, Options{})
		dial(t, b).guest().stream("s").appendTo("s", "a")
		expectMessage(t, b)
		archives = append(archives, backUp(t, b))
	})
	withWrongTimers(t, func(t *testing.T) {
		for _, s := range archives {
			b := open(t, Options{})
			s.restore(t, b)
			expectMessage(t, b)
		}
	})
}

func TestClock_AStartTimeHoldsAfterTheTimersAreCorrected(t *testing.T) {
	b := open(t, Options{})
	dial(t, b).guest().stream("s")
	recently := amqp.Timestamp(uint64(time.Now().Unix()))
	func() {
		steady.Process{}.Step(-5 * time.Hour)
		defer steady.Process{}.Step(5 * time.Hour)
		dial(t, b).guest().appendTo("s", "a")
	}()
	restored := open(t, Options{})
	backUp(t, b).restore(t, restored)
	for _, b := range []*Broker{b, restored} {
		dial(t, b).guest().readStream("s", 1, argOffset, recently).receives("0:a")
		dial(t, b).guest().readStream("s", 1, argOffset, "1h").receives("0:a")
	}
}

// A node that crashes and starts with a wrong wall clock continues from the time that it has last recorded.
func TestClock_ADelayQueueOutlastsItsJobsWhenTheTimersAreBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := open(t, Options{})
		k := dial(t, b).guest()
		k.durable(1, "jobs", nil)
		k.durable(1, "delay", amqp.Table{
			{Key: "x-message-ttl", Value: amqp.Long(5_000)}, {Key: "x-expires", Value: amqp.Long(15_000)},
			{Key: "x-dead-letter-exchange", Value: amqp.LongStr("")}, {Key: "x-dead-letter-routing-key", Value: amqp.LongStr("jobs")},
		})
		bodies := fillQueue(k, "delay", 3, persistent)
		k.bye()
		stop(t, b)
		steady.Process{}.Step(-time.Minute)
		defer steady.Process{}.Step(time.Minute)
		b = open(t, Options{DataDir: b.initial.DataDir})
		time.Sleep(2 * time.Minute)
		wantBodies(t, b, "jobs", bodies, 0)
		if _, exists := b.state.View().Queue("/", "delay"); exists {
			t.Error("the delay queue has not expired")
		}
		stop(t, b)
	})
}

func TestClock_AStreamAgesByElapsedTime(t *testing.T) {
	withWrongTimers(t, func(t *testing.T) {
		timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
			k.guest().stream("s", "x-max-age", "10m").appendTo("s", "a")
			for want := range uint64(2) {
				time.Sleep(9 * time.Minute)
				synctest.Wait()
				if got := b.streams.set.Load().ExpiredMessages(); got != want {
					t.Fatalf("%d messages have expired, want %d", got, want)
				}
			}
		})
	})
}
