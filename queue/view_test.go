package queue

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"amqpd/internal/policy"
	"amqpd/store"
)

// letters is a Filter for the messages whose header is one of them.
type letters string

func (l letters) Key() string                         { return string(l) }
func (l letters) Matches(header []byte, _ int64) bool { return bytes.ContainsAny(header, string(l)) }

// viewRun drives a queue with views. It is also its Source.
type viewRun struct {
	*testing.T
	*rand.Rand
	q         *Queue
	fx        Effects
	now       int64
	headers   [][]byte // by position
	cold      map[store.Pos]bool
	scan      *Scan // between NextScan and Scanned, or nil
	consumers []*Consumer
	held      []Delivery
	got       map[*Consumer][]store.Pos
	ordered   bool // deliveries must come in the order of Peek
}

func newViewRun(t *testing.T, seed uint64, kind policy.Kind, change func(*policy.Settings)) *viewRun {
	s, _ := policy.Resolve(kind, nil, nil, nil)
	change(&s)
	r := &viewRun{
		T: t, Rand: rand.New(rand.NewPCG(seed, 0)), q: New(1, true, s), now: 1, headers: [][]byte{nil},
		cold: map[store.Pos]bool{}, got: map[*Consumer][]store.Pos{},
	}
	r.q.SetSource(r)
	return r
}

func (r *viewRun) Has(p store.Pos) bool { return !r.cold[p] }

func (r *viewRun) wants(c *Consumer, p store.Pos) bool {
	return c.Filter == nil || c.Filter.Matches(r.headers[p], 0)
}

func (r *viewRun) publish(letter byte, m Message) {
	m.Pos, m.Persistent = store.Pos(len(r.headers)), true
	r.headers = append(r.headers, []byte{letter})
	r.q.Examine(r.now, r.headers[m.Pos])
	r.q.Publish(r.now, m, &r.fx)
	r.perform()
}

func (r *viewRun) subscribe(c *Consumer) *Consumer {
	if err := r.q.Subscribe(r.now, c, &r.fx); err != nil {
		r.Fatal(err)
	}
	r.consumers = append(r.consumers, c)
	r.perform()
	return c
}

// nextWanted returns the first ready message for c that it has not browsed.
func (r *viewRun) nextWanted(c *Consumer) (store.Entry, bool) {
	for e := range r.q.Peek() {
		if r.wants(c, e.Pos) && (e.Expiry == 0 || e.Expiry > r.now) && !(c.Browses && slices.Contains(r.got[c], e.Pos)) {
			return e, true
		}
	}
	return store.Entry{}, false
}

func (r *viewRun) perform() {
	for _, d := range r.fx.Deliver {
		c := d.Consumer
		if !r.wants(c, d.Pos) || r.cold[d.Pos] || c.Browses && !r.q.kind.moves && slices.Contains(r.got[c], d.Pos) {
			r.Fatalf("%+v gets %+v", c, d)
		}
		if r.got[c] = append(r.got[c], d.Pos); c.NoAck {
			continue
		}
		r.held = append(r.held, d)
		level := r.q.ring.at(d.Seq).level
		if e, some := r.nextWanted(c); r.ordered && some && (e.Priority > level || e.Priority == level && e.Seq < d.Seq) {
			r.Fatalf("%+v overtakes %+v", d, e)
		}
	}
	r.fx.Reset()
	r.q.Reports(func(c *Consumer, report Report) {
		if e, some := r.nextWanted(c); some && report.Unused > 0 || c.Credit.Sent != uint64(len(r.got[c])) {
			r.Fatalf("%+v is drained before %+v", c, e)
		}
	})
}

// work does one piece of the broker's background work, and returns false if there is none.
func (r *viewRun) work() bool {
	defer r.perform()
	switch due := r.q.Deadline(); {
	case r.scan != nil:
		for i, e := range r.scan.Entries {
			if r.IntN(30) == 0 {
				r.scan.Postpone(i)
				break
			}
			r.scan.Test(i, r.headers[e.Pos], 0)
		}
		r.q.Scanned(r.now, r.scan, &r.fx)
	case r.q.Stalled():
		for p := range r.q.Upcoming(r.now, 8) {
			delete(r.cold, p)
			break
		}
		r.q.Loaded(r.now, &r.fx)
	case r.q.Awaited() != 0 || r.q.Held():
		r.q.SetCeiling(r.now, max(r.q.Awaited(), r.q.Head()+1), &r.fx)
	case due != 0 && due <= r.now:
		r.q.Tick(r.now, &r.fx)
	default:
		if r.scan = r.q.StartScan(); r.scan == nil {
			return false
		}
	}
	if r.scan != nil && !r.q.NextScan(r.scan) {
		r.scan = nil
	}
	return true
}

// finishWork checks that no consumer with room is then left without a message that it wants.
func (r *viewRun) finishWork() {
	for i := 0; r.work(); i++ {
		if i == 10_000 {
			r.Fatal("the work does not end")
		}
	}
	for _, c := range r.consumers {
		if e, some := r.nextWanted(c); some && !c.atLimit() || c.Credit.Asks() {
			r.Fatalf("%+v is stuck before %+v", c, e)
		}
	}
}

func (r *viewRun) step() {
	switch op := r.IntN(12); {
	case op < 2:
		for range r.IntN(25) {
			m := Message{Priority: uint8(r.IntN(7)), TTL: []int64{-1, -1, -1, 5}[r.IntN(4)]}
			if r.q.rules.grouped || r.q.rules.sticky {
				m.Group, m.Due = r.Uint64N(9), r.now+r.Int64N(3)
			}
			r.publish("aaabbc"[r.IntN(6)], m)
			r.cold[store.Pos(len(r.headers)-1)] = r.IntN(9) == 0
		}
	case op == 2 && len(r.consumers) < 5:
		c := &Consumer{Credit: new(Credit), Priority: r.Int64N(2), Filter: []Filter{nil, letters("a"), letters("c"), letters("bc")}[r.IntN(4)]}
		c.NoAck = r.IntN(3) == 0
		c.Browses = c.NoAck && r.IntN(2) == 0
		r.subscribe(c)
	case op == 3 && len(r.consumers) > r.IntN(6):
		r.q.Cancel(r.now, r.consumers[0], &r.fx)
		r.consumers = r.consumers[1:]
	case op < 6 && len(r.consumers) > 0:
		c := r.consumers[r.IntN(len(r.consumers))]
		c.Credit.Flow = Flow{UpTo: c.Credit.Sent + r.Uint64N(30), Drain: r.IntN(4) == 0}
		r.q.CreditChanged(r.now, c, &r.fx)
	case op < 9 && len(r.held) > 0:
		i := r.IntN(len(r.held))
		d := r.held[i]
		r.held = slices.Delete(r.held, i, i+1)
		if r.IntN(4) == 0 && r.q.Replaceable(d.Seq) {
			r.headers = append(r.headers, []byte("c"))
			d.Seq = r.q.Replace(r.now, d.Seq, store.Pos(len(r.headers)-1), []byte("c"), &r.fx)
		}
		r.q.Settle(r.now, d.Consumer, []store.Range{{From: d.Seq, To: d.Seq}}, Settlement(r.IntN(5)), &r.fx)
	case op == 9:
		r.now++
		r.finishWork()
	case r.IntN(50) == 0:
		r.q.Purge(r.now, &r.fx)
	default:
		r.work()
	}
	r.perform()
}

func TestViews_Random(t *testing.T) {
	for seed := range uint64(180) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := newViewRun(t, seed, []policy.Kind{policy.Classic, policy.Quorum}[seed%2], func(s *policy.Settings) {
				s.DeadLetter = seed%7 < 3
				switch seed % 3 {
				case 1:
					s.MaxPriority, s.TwoPriorities = 3, true
				case 2:
					s.GroupBy = "group"
				}
			})
			r.ordered = !r.q.twoPriorities && !r.q.rules.grouped
			if seed >= 120 {
				setBudget(t, 4, 1000)
				r.q.LimitSteps()
			}
			if seed%5 == 0 {
				r.q.SetCeiling(r.now, 1, &r.fx)
			}
			for range 300 {
				r.step()
				if err := r.q.Verify(); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

func TestViews_ConsumersTakeTurns(t *testing.T) {
	r := newViewRun(t, 0, policy.Classic, func(s *policy.Settings) { s.MessageTTL = 0 })
	for _, f := range []Filter{nil, letters("a"), letters("a"), letters("ab"), nil} {
		r.subscribe(&Consumer{Filter: f})
	}
	for range 50 {
		r.publish('a', Message{TTL: -1})
	}
	for i, c := range r.consumers {
		if n := len(r.got[c]); n != 10 {
			t.Errorf("consumer %d got %d of 50", i, n)
		}
	}
}

// Nothing grows with the messages that pass one which nobody wants.
func TestViews_StuckHead(t *testing.T) {
	r := newViewRun(t, 0, policy.Quorum, func(*policy.Settings) {})
	c := r.subscribe(&Consumer{Filter: letters("a"), NoAck: true, Credit: new(Credit)})
	r.publish('b', Message{TTL: -1})
	for range 50_000 {
		r.publish('a', Message{TTL: -1})
		c.Credit.UpTo++
		r.q.CreditChanged(r.now, c, &r.fx)
	}
	sizes := []int{r.q.Ready(), len(r.q.ring.dir), len(r.q.ring.levels.at[0].waiting.buf), len(c.view.levels[0].sets)}
	if slices.Max(sizes) > 50 {
		t.Error(sizes)
	}
}

func TestViews_ListOnlyTheirShareAhead(t *testing.T) {
	const others, messages = 511, 10_000
	r := newViewRun(t, 0, policy.Classic, func(*policy.Settings) {})
	for i := range others {
		r.subscribe(&Consumer{Filter: letters(fmt.Sprint(i))})
	}
	c := r.subscribe(&Consumer{NoAck: true, Browses: true, Credit: new(Credit)})
	for range messages {
		r.publish('a', Message{TTL: -1})
	}
	if n := len(c.view.levels[0].sets); n > maxListed/others+1 {
		t.Errorf("%d chunks are listed", n)
	}
	c.Credit.UpTo = 2 * messages
	r.q.CreditChanged(r.now, c, &r.fx)
	for r.work() {
	}
	if len(r.got[c]) != messages || !slices.IsSorted(r.got[c]) {
		t.Errorf("the browser got %d messages, or not in order", len(r.got[c]))
	}
}

func TestViews_BrowsersGetALargeMessageInSteps(t *testing.T) {
	r := newViewRun(t, 0, policy.Classic, func(*policy.Settings) {})
	for range 5 {
		r.subscribe(&Consumer{NoAck: true, Browses: true})
	}
	r.publish('a', Message{TTL: -1, Size: browseStep})
	if len(r.got) != 1 {
		t.Errorf("%d copies at once", len(r.got))
	}
	r.finishWork()
}

func TestCountsDoubt_SparesOnlyWhatThisLeaderSawReleased(t *testing.T) {
	for _, kind := range []policy.Kind{policy.Classic, policy.Quorum} {
		r := newViewRun(t, 0, kind, func(*policy.Settings) {})
		r.publish('a', Message{TTL: -1})
		for i, want := range []uint16{0, 0, 0, 1, 1} {
			if i == 3 {
				r.q.Follow(&r.fx)
			}
			c := r.subscribe(&Consumer{CountsDoubt: true, Credit: &Credit{Flow: Flow{UpTo: 1}}})
			d := r.held[i]
			if d.Count != want {
				t.Errorf("%v: delivery %d has the count %d", kind, i, d.Count)
			}
			r.q.Settle(r.now, c, []store.Range{{From: d.Seq, To: d.Seq}}, Release, &r.fx)
		}
	}
}

func TestViews_Limit(t *testing.T) {
	r := newViewRun(t, 0, policy.Classic, func(*policy.Settings) {})
	for i := range MaxViews + 1 {
		r.subscribe(&Consumer{Filter: letters(fmt.Sprint(i % MaxViews))})
	}
	if err := r.q.Subscribe(1, &Consumer{Filter: letters("new")}, &r.fx); !errors.Is(err, ErrTooManyViews) {
		t.Error(err)
	}
	r.q.Follow(&r.fx)
	if r.q.ring.views != nil {
		t.Error("a follower has views")
	}
}
