package queue

import (
	"math/rand/v2"
	"testing"

	"amqpd/internal/policy"
	"amqpd/store"
)

func ratedAt(count int64, seconds int64) func(*policy.Settings) {
	return func(s *policy.Settings) { s.DeliveryRate = policy.Rate{Count: count, Seconds: seconds} }
}

// The timers of a busy node fire some milliseconds late. The queue must reach its rate all the same, and never pass it by more than a burst.
func TestRate_IsReachedAndNotExceeded(t *testing.T) {
	const seconds = 3
	for _, rate := range []int64{1, 7, 100, 333, 10_000, 100_000} {
		r, random := newRig(t, ratedAt(rate, 1)), rand.New(rand.NewPCG(uint64(rate), 0))
		for range (seconds + 1) * rate {
			r.Publish(r.now, Message{Pos: 1, TTL: -1}, &r.fx)
		}
		for range 4 {
			if err := r.Subscribe(r.now, &Consumer{NoAck: true}, &r.fx); err != nil {
				t.Fatal(err)
			}
		}
		var times []int64
		for end := r.now + seconds*1000; r.now < end; r.Tick(r.now, &r.fx) {
			for range r.fx.Deliver {
				times = append(times, r.now)
			}
			r.fx.Reset()
			r.now = max(r.now, r.Deadline()) + random.Int64N(5)
		}
		if got := int64(len(times)); got < seconds*rate*99/100 {
			t.Errorf("%d/s: %d deliveries in %d s", rate, got, seconds)
		}
		most := int(rate + max(1, rate/100))
		for i := most; i < len(times); i++ {
			if times[i]-times[i-most] < 1000 {
				t.Fatalf("%d/s: more than %d deliveries in a second", rate, most)
			}
		}
	}
}

func TestRate_SavesNoBurstWhileIdle(t *testing.T) {
	r := newRig(t, ratedAt(10, 1))
	r.offerKeys(1, 0)
	r.gets(1)
	r.pass(60_000)
	r.offerKeys(2, 0, 0, 0)
	r.gets(2)
	r.pass(100)
	r.gets(3)
}

func TestRate_CountsMessagesThatPassThrough(t *testing.T) {
	r := newRig(t, ratedAt(1, 60))
	if err := r.Subscribe(r.now, &Consumer{NoAck: true}, &r.fx); err != nil {
		t.Fatal(err)
	}
	if r.PassThrough(r.now, 1) == nil || r.PassThrough(r.now, 1) != nil {
		t.Error("the first message must pass, and the second must not")
	}
}

func TestRate_CountsRedeliveries(t *testing.T) {
	r := newRig(t, ratedAt(1, 1))
	r.offerKeys(1, 0)
	d, _ := r.Get(r.now, false, &r.fx)
	r.Settle(r.now, nil, []store.Range{{From: d.Seq, To: d.Seq}}, Requeue, &r.fx)
	r.gets()
	r.pass(1000)
	r.gets(1)
}

func TestRate_AChangeAppliesAtOnce(t *testing.T) {
	r := newRig(t, ratedAt(1, 3600))
	r.offerKeys(1, 0, 0, 0, 0)
	r.gets(1)
	r.configure(ratedAt(10, 1))
	r.pass(100)
	r.gets(2)
	r.configure(func(*policy.Settings) {})
	r.gets(3, 4)
}

func TestRate_DoesNotSlowABrowser(t *testing.T) {
	r := newViewRun(t, 0, policy.Classic, ratedAt(1, 3600))
	for range 10 {
		r.publish('a', Message{TTL: -1})
	}
	worker := r.subscribe(&Consumer{NoAck: true})
	browser := r.subscribe(&Consumer{NoAck: true, Browses: true})
	for r.work() {
	}
	if len(r.got[worker]) != 1 || len(r.got[browser]) != 9 {
		t.Errorf("the worker got %v, and the browser %v", r.got[worker], r.got[browser])
	}
}
