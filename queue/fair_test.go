package queue

import (
	"errors"
	"slices"
	"testing"

	"amqpd/internal/policy"
	"amqpd/store"
)

func fair(s *policy.Settings) { s.Fair.By = "key" }

// offerKeys offers one message for each of keys. Their positions continue from first.
func (r *rig) offerKeys(first store.Pos, keys ...uint64) {
	for i, key := range keys {
		r.Offer(r.now, &Message{Pos: first + store.Pos(i), Group: key, TTL: -1, Persistent: true}, &r.fx)
	}
	r.pass(0)
}

func (r *rig) configure(change func(*policy.Settings)) {
	s := policy.NewSettings(policy.Classic)
	change(&s)
	r.Configure(r.now, s, &r.fx)
	r.pass(0)
}

func TestFair_AQuietKeyOvertakesABacklog(t *testing.T) {
	r := newRig(t, fair)
	r.offerKeys(1, slices.Repeat([]uint64{1}, 20_000)...)
	r.Get(r.now, true, &r.fx)
	r.offerKeys(50_000, 2)
	first, _ := r.Get(r.now, true, &r.fx)
	second, _ := r.Get(r.now, true, &r.fx)
	if first.Pos != 2 || second.Pos != 50_000 {
		t.Errorf("got the messages %d and %d", first.Pos, second.Pos)
	}
}

func TestFair_FollowsThePolicyOnABacklog(t *testing.T) {
	r := newRig(t, nil)
	r.offerKeys(1, 0, 0)
	r.configure(fair)
	r.offerKeys(3, 1, 1, 1, 2, 2)
	r.gets(1, 2, 3, 6, 4, 7, 5)
	r.offerKeys(8, 1, 1, 2)
	r.configure(func(*policy.Settings) {})
	r.gets(8, 9, 10)
}

func TestFair_BeginsFromTheStoredEntries(t *testing.T) {
	r := newRig(t, fair, store.Entry{Seq: 1, Pos: 1, Group: 7}, store.Entry{Seq: 2, Pos: 2, Group: 7}, store.Entry{Seq: 3, Pos: 3, Group: 8})
	r.gets(1, 3, 2)
}

func TestFair_AHeldBackKeyStillExpires(t *testing.T) {
	r := newRig(t, func(s *policy.Settings) {
		s.Fair = policy.Fair{By: "key", MaxUnacked: 1}
		s.MessageTTL, s.DeadLetter = 100, true
	})
	r.offerKeys(1, 1, 1, 1)
	r.Get(r.now, false, &r.fx)
	if !r.KeysHeldBack() {
		t.Error("the key is not held back")
	}
	r.pass(100)
	if got := r.deadLetters(); !slices.Equal(got, []store.Pos{2, 3}) {
		t.Errorf("the dead letters are %v", got)
	}
}

func TestFair_DropHeadTakesTheOldest(t *testing.T) {
	r := newRig(t, func(s *policy.Settings) {
		fair(s)
		s.MaxLength = 3
	})
	r.offerKeys(1, 1, 1, 2)
	r.Get(r.now, true, &r.fx) // now key 2 is next, but key 1 has the oldest message
	r.offerKeys(4, 3, 3)
	r.gets(3, 4, 5)
}

func TestFair_WaitsForTheLastConsumerWithASelector(t *testing.T) {
	r := newRig(t, nil)
	picky := &Consumer{Filter: letters("a"), Credit: new(Credit)}
	if err := r.Subscribe(r.now, picky, &r.fx); err != nil {
		t.Fatal(err)
	}
	r.configure(fair)
	if err := r.Subscribe(r.now, &Consumer{Filter: letters("b")}, &r.fx); !errors.Is(err, ErrFairFilter) || !r.AwaitsFairness() {
		t.Errorf("a second selector gets %v, and AwaitsFairness is %t", err, r.AwaitsFairness())
	}
	r.offerKeys(1, 1, 1, 2)
	r.Cancel(r.now, picky, &r.fx)
	r.gets(1, 3, 2)
}

func TestFair_ForgetsItsKeys(t *testing.T) {
	r := newRig(t, func(s *policy.Settings) { s.Fair = policy.Fair{By: "key", MaxRate: policy.Rate{Count: 1, Seconds: 1}} })
	const keys = 20_000
	for key := range uint64(keys) {
		r.Offer(r.now, &Message{Pos: store.Pos(key + 1), Group: key + 1, TTL: -1, Persistent: true}, &r.fx)
	}
	full := r.Footprint()
	for range keys {
		r.Get(r.now, true, &r.fx)
	}
	if r.Stats().FairKeys != keys {
		t.Errorf("%d keys wait for their rate", r.Stats().FairKeys)
	}
	r.pass(1000)
	if r.Stats().FairKeys != 0 || r.Footprint() > full/8 {
		t.Errorf("%d keys are left, and %d of %d bytes", r.Stats().FairKeys, r.Footprint(), full)
	}
}

func TestFair_LargestKeys(t *testing.T) {
	r := newRig(t, fair)
	r.offerKeys(1, 5, 6, 6, 6, 7, 7)
	r.Get(r.now, false, &r.fx)
	r.Get(r.now, false, &r.fx)
	var got [][4]int
	for _, k := range r.LargestKeys(3) {
		got = append(got, [4]int{int(k.Hash), k.Ready, k.Unacked, int(k.Oldest.Pos)})
	}
	if want := [][4]int{{6, 2, 1, 3}, {7, 2, 0, 5}, {5, 0, 1, 1}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// A cold queue reads ahead what Upcoming names, so that must be the order of the turns.
func TestFair_UpcomingFollowsTheTurns(t *testing.T) {
	r := newRig(t, fair)
	r.offerKeys(1, 1, 1, 1, 2, 2, 3)
	var upcoming []store.Pos
	for pos := range r.Upcoming(r.now, 10) {
		upcoming = append(upcoming, pos)
	}
	r.gets(upcoming...)
}

func TestMarkExactly_SparesWhatWasOnlyOvertaken(t *testing.T) {
	before := newRig(t, fair)
	before.offerKeys(1, append(slices.Repeat([]uint64{1}, 500), 2)...)
	before.Get(before.now, false, &before.fx)
	before.Get(before.now, false, &before.fx)
	packed := before.Undelivered(before.Delivered()).Pack()

	for name, flags := range map[string]uint8{"a restart": store.FlagRedelivered, "a handover": 0} {
		entries := slices.Clone(before.fx.Persist)
		for i := range entries {
			entries[i].Flags |= flags
		}
		r := newRig(t, fair, entries...)
		r.MarkExactly(before.Delivered(), packed)
		var marked []store.Pos
		for range entries {
			d, _ := r.Get(r.now, true, &r.fx)
			if d.Redelivered {
				marked = append(marked, d.Pos)
			}
		}
		if !slices.Equal(marked, []store.Pos{1, 501}) {
			t.Errorf("after %s, the messages %v are marked", name, marked)
		}
	}
}
