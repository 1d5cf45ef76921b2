package queue

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"amqpd/internal/policy"
	"amqpd/store"
)

// TestAgainstModel runs random operations on a queue and on the model, and compares their effects and
// contents after each one.
func TestAgainstModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) { againstModel(t, plainMode) })
}

func TestAgainstModel_InTheBrokersMode(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) { againstModel(t, brokerMode) })
}

// FuzzAgainstModel is TestAgainstModel with coverage-guided operations, in either mode.
func FuzzAgainstModel(f *testing.F) {
	f.Fuzz(rapid.MakeFuzz(func(t *rapid.T) {
		againstModel(t, rapid.SampledFrom([]mode{plainMode, brokerMode}).Draw(t, "mode"))
	}))
}

func againstModel(t *rapid.T, m mode) {
	s := settings().Draw(t, "settings")
	b := newBroker(s, rapid.Bool().Draw(t, "durable"), m)
	b.q.Touch(b.now)
	p := &pair{broker: b, m: &model{s: s, durable: b.q.Durable(), idle: b.now, next: b.q.NextSeq(), ceiling: NoCeiling}}
	p.m.notesLetters = m == brokerMode
	if rapid.Bool().Draw(t, "mirrored") {
		p.mirror()
	} else if m == brokerMode || rapid.Bool().Draw(t, "keeps letters") {
		p.q.KeepLetters()
		p.m.keepsLetters = true
	}
	t.Repeat(map[string]func(*rapid.T){
		"ceiling":   p.moveCeiling,
		"letters":   p.endLetters,
		"failover":  p.failover,
		"publish":   p.publish,
		"publish2":  p.publish, // listed twice to make it more frequent
		"pass":      p.pass,
		"subscribe": p.subscribe,
		"cancel":    p.cancel,
		"open":      p.open,
		"get":       p.get,
		"settle":    p.settle,
		"settle2":   p.settle,
		"leave":     p.leave,
		"hold":      p.withhold,
		"hold2":     p.withhold,
		"reinstate": p.reinstate,
		"remove":    p.remove,
		"purge":     p.purge,
		"tick":      p.tick,
		"configure": p.configure,
		"restart":   p.restart,
		"cool":      p.cool,
		"":          p.compare,
	})
}

// settings draws settings with small limits, so that they matter.
func settings() *rapid.Generator[policy.Settings] {
	some := func(t *rapid.T, what string, n int64) int64 {
		return rapid.OneOf(rapid.Just(int64(-1)), rapid.Int64Range(0, n)).Draw(t, what)
	}
	return rapid.Custom(func(t *rapid.T) policy.Settings {
		s := policy.NewSettings(rapid.SampledFrom([]policy.Kind{policy.Classic, policy.Quorum}).Draw(t, "kind"))
		s.MessageTTL = some(t, "ttl", 50)
		s.MaxLength = some(t, "length", 20)
		s.MaxBytes = some(t, "bytes", 200)
		s.DeliveryLimit = some(t, "limit", 3)
		if s.Expires = some(t, "expires", 100); s.Expires == 0 {
			s.Expires = 1
		}
		s.Overflow = rapid.SampledFrom([]policy.Overflow{
			policy.DropHead, policy.RejectPublish, policy.RejectPublishDLX,
		}).Draw(t, "overflow")
		s.DeadLetter = rapid.Bool().Draw(t, "dlx")
		s.MaxPriority = rapid.SampledFrom([]uint8{0, 0, 1, 9, 255}).Draw(t, "priority")
		s.SingleActiveConsumer = rapid.Bool().Draw(t, "sac")
		s.TwoPriorities = s.Kind == policy.Quorum && rapid.Bool().Draw(t, "generation 4")
		s.ActivePreempts = s.TwoPriorities
		return s
	})
}

// pair holds a queue with its fake broker, and the model.
type pair struct {
	*broker
	m    *model
	tags int
	old  []*modelConsumer // cancelled consumers, which may still hold messages

	follower *Queue // nil if the queue is not replicated
	epoch    uint64

	followerReached, followerPassed uint64 // model.reached and model.passed from the follower's last term
}

// some draws an element of from. If from is empty, ok is false and the operation does nothing. It does
// not skip, because rapid fails after a hundred skips in a row and the fuzzer finds such inputs.
func some[T any](t *rapid.T, from []T, what string) (one T, ok bool) {
	if len(from) == 0 {
		return one, false
	}
	return rapid.SampledFrom(from).Draw(t, what), true
}

func (p *pair) publish(t *rapid.T) {
	for range rapid.IntRange(1, 100).Draw(t, "n") {
		m := Message{
			Pos:         p.message("m"),
			TTL:         rapid.OneOf(rapid.Just(int64(-1)), rapid.Int64Range(0, 60)).Draw(t, "ttl"),
			Size:        rapid.Uint32Range(0, 30).Draw(t, "size"),
			Priority:    rapid.OneOf(rapid.Uint8Range(0, 9), rapid.Uint8()).Draw(t, "priority"),
			Persistent:  rapid.Bool().Draw(t, "persistent"),
			Redelivered: rapid.IntRange(0, 9).Draw(t, "redelivered") == 0,
			Elsewhere:   rapid.IntRange(0, 9).Draw(t, "elsewhere") == 0,
		}
		p.m.begin()
		got, want := p.q.Publish(p.now, m, &p.fx), p.m.publish(p.now, m)
		if got != want {
			t.Fatalf("publish: outcome %d, want %d", got, want)
		}
		if got == Refused {
			p.release(m.Pos)
		}
		p.effects(t)
	}
}

func (p *pair) pass(t *rapid.T) {
	size := rapid.Uint32Range(0, 30).Draw(t, "size")
	p.m.begin()
	c, want := p.q.PassThrough(p.now, size), p.m.pass(size)
	if (c == nil) != (want == nil) || c != nil && c != want.c {
		t.Fatalf("passed to %v, want %v", c, want)
	}
	p.effects(t)
}

func (p *pair) subscribe(t *rapid.T) {
	p.tags++
	c := &Consumer{
		Tag: fmt.Sprintf("c%d", p.tags), NoAck: rapid.Bool().Draw(t, "noack"),
		Exclusive: rapid.IntRange(0, 9).Draw(t, "exclusive") == 0,
		Priority:  int64(rapid.IntRange(-1, 1).Draw(t, "priority")),
		Prefetch:  rapid.IntRange(0, 70).Draw(t, "prefetch"),
	}
	mc := &modelConsumer{c: c}
	if rapid.Bool().Draw(t, "gate") {
		n := rapid.IntRange(0, 20).Draw(t, "tokens")
		c.Gate, mc.gate = &tokens{n}, &tokens{n}
	}
	p.m.begin()
	refused := p.m.s.Kind == policy.Classic && (len(p.m.all) > 0 && p.m.all[0].c.Exclusive ||
		c.Exclusive && (p.m.s.SingleActiveConsumer || len(p.m.all) > 0))
	err := p.q.Subscribe(p.now, c, &p.fx)
	if errors.Is(err, ErrExclusive) != refused || err != nil && !refused {
		t.Fatalf("subscribe: %v, refused should be %t", err, refused)
	}
	if !refused {
		p.m.all = append(p.m.all, mc)
		if !p.m.s.SingleActiveConsumer || len(p.m.all) == 1 {
			p.m.active = c
			p.m.line = append(p.m.line, mc)
			p.m.dispatch(p.now)
		} else if p.m.s.ActivePreempts && c.Priority > p.m.active.Priority {
			p.m.preempt()
			p.m.dispatch(p.now)
		}
	}
	p.effects(t)
}

func (p *pair) cancel(t *rapid.T) {
	mc, ok := some(t, p.m.all, "consumer")
	if !ok {
		return
	}
	p.m.begin()
	p.q.Cancel(p.now, mc.c, &p.fx)
	p.m.end(p.now, []*modelConsumer{mc})
	p.m.dispatch(p.now)
	p.old = append(p.old, mc)
	p.effects(t)
}

func (p *pair) open(t *rapid.T) {
	mc, ok := some(t, p.m.all, "consumer")
	if !ok || mc.gate == nil {
		return
	}
	n := rapid.IntRange(0, 20).Draw(t, "tokens")
	mc.gate.n += n
	mc.c.Gate.(*tokens).n += n
	p.m.begin()
	woken := []*modelConsumer{mc}
	dispatches := mc.closed
	if rapid.Bool().Draw(t, "all") {
		dispatches = true
		// Consumers wake in the order in which their gates closed. The model takes that order from the
		// queue and checks that it is complete.
		woken = nil
		for c := p.q.rotation.gated.first; c != nil; {
			woken = append(woken, p.consumer(c))
			if c = c.next; c == p.q.rotation.gated.first {
				break
			}
		}
		for _, x := range p.m.all {
			if x.closed && !slices.Contains(woken, x) {
				t.Fatalf("%s is gated and the queue does not know", x.c.Tag)
			}
		}
		p.q.Dispatch(p.now, &p.fx)
	} else {
		p.q.Wake(p.now, mc.c, &p.fx)
	}
	for _, x := range woken {
		if x.closed {
			x.closed = false
			p.m.line = append(p.m.line, x)
		}
	}
	if dispatches {
		p.m.dispatch(p.now)
	}
	p.effects(t)
}

func (p *pair) consumer(c *Consumer) *modelConsumer {
	for _, mc := range slices.Concat(p.m.all, p.old) {
		if mc.c == c {
			return mc
		}
	}
	return nil
}

func (p *pair) get(t *rapid.T) {
	noAck := rapid.Bool().Draw(t, "noack")
	p.m.begin()
	p.m.idle = p.now
	p.m.expire(p.now)
	d, ok := p.q.Get(p.now, noAck, &p.fx)
	if ok != (len(p.m.ready) > 0 && p.m.ready[0].seq < p.m.ceiling) {
		t.Fatalf("get: %t, want %t", ok, !ok)
	}
	if ok {
		head := p.m.pop()
		p.m.reach(head)
		if d.Pos != head.Pos || d.Redelivered != (head.redelivered || head.seq < p.m.seen) ||
			int(d.Count) != head.count || d.Size != head.Size {
			t.Fatalf("got %+v, want %+v", d, head)
		}
		if noAck {
			p.end(&d)
			p.m.finish(head, "")
		} else {
			p.m.hold(head)
			p.handed(nil, d)
		}
	}
	p.effects(t)
}

// outstanding draws a consumer and some of its deliveries, in ascending order.
func (p *pair) outstanding(t *rapid.T, from []*modelConsumer) (mc *modelConsumer, ps []store.Pos, ok bool) {
	holders := []*modelConsumer{}
	for _, mc := range from {
		if mc == nil && len(p.out[nil]) > 0 || mc != nil && len(p.out[mc.c]) > 0 {
			holders = append(holders, mc)
		}
	}
	if mc, ok = some(t, holders, "holder"); !ok {
		return nil, nil, false
	}
	ps = slices.Clone(p.out[mc.consumer()])
	if n := rapid.IntRange(0, len(ps)).Draw(t, "n"); n < len(ps) { // otherwise all of them
		i := rapid.IntRange(0, len(ps)-1-n).Draw(t, "first")
		ps = ps[i : i+n+1]
	}
	slices.SortFunc(ps, func(a, b store.Pos) int { return int(int64(p.seqs[a] - p.seqs[b])) })
	return mc, ps, true
}

func (mc *modelConsumer) consumer() *Consumer {
	if mc == nil {
		return nil
	}
	return mc.c
}

func (p *pair) settle(t *rapid.T) {
	mc, ps, ok := p.outstanding(t, slices.Concat(p.m.all, p.old, []*modelConsumer{nil}))
	if !ok {
		return
	}
	how := rapid.SampledFrom([]Settlement{Ack, Requeue, Discard}).Draw(t, "how")
	p.m.begin()
	rs := p.take(mc.consumer(), ps)
	p.q.Settle(p.now, mc.consumer(), rs, how, &p.fx)
	p.m.settle(p.now, mc, ps, how)
	p.effects(t)
}

// leave removes some subscribed or cancelled consumers, and possibly the deliveries made by Get. Some
// of their deliveries count as unsent. It may also remove all consumers, as at node shutdown.
func (p *pair) leave(t *rapid.T) {
	halt := rapid.IntRange(0, 9).Draw(t, "halt") == 0
	var leaving []*modelConsumer
	var cs []*Consumer
	for _, mc := range slices.Concat(p.m.all, p.old, []*modelConsumer{nil}) {
		if halt || rapid.Bool().Draw(t, "leaves") {
			leaving, cs = append(leaving, mc), append(cs, mc.consumer())
		}
	}
	var held []*modelMessage
	var unsent []store.Pos
	for _, mc := range leaving {
		for _, pos := range p.out[mc.consumer()] {
			if rapid.IntRange(0, 3).Draw(t, "unsent") == 0 {
				unsent = append(unsent, pos)
			}
		}
		held = append(held, p.m.take(mc, slices.Clone(p.out[mc.consumer()]))...)
	}
	slices.SortFunc(held, func(a, b *modelMessage) int { return cmp.Compare(p.seqs[a.Pos], p.seqs[b.Pos]) })
	p.m.begin()
	l := p.leaving(cs, unsent)
	p.old = slices.DeleteFunc(p.old, func(x *modelConsumer) bool { return slices.Contains(leaving, x) })
	p.m.end(p.now, slices.DeleteFunc(leaving, func(mc *modelConsumer) bool { return !slices.Contains(p.m.all, mc) }))
	if halt {
		p.q.Leave(p.now, Leaving{Consumers: l.Consumers}, &p.fx)
		p.m.serve(p.now)
		p.effects(t)
		p.m.begin()
		p.halt(l)
		p.m.requeue(p.now, held, unsent, true, true)
	} else {
		p.q.Leave(p.now, l, &p.fx)
		p.m.requeue(p.now, held, unsent, true, false)
		p.m.serve(p.now)
	}
	p.effects(t)
}

// withheldBy is the key in broker.out for withheld messages.
var withheldBy = &Consumer{Tag: "withheld"}

// withhold takes messages from anywhere in the queue, in the order of arrival.
func (p *pair) withhold(t *rapid.T) {
	all := slices.Clone(p.m.ready)
	if len(all) == 0 {
		return
	}
	byPos := map[store.Pos]uint64{}
	for e := range p.q.Peek() {
		byPos[e.Pos] = e.Seq
	}
	from := rapid.IntRange(0, len(all)-1).Draw(t, "from")
	all = all[from:min(len(all), from+rapid.IntRange(1, 200).Draw(t, "n"))]
	every := rapid.IntRange(1, 4).Draw(t, "every")
	var wanted []uint64
	for i := 0; i < len(all); i += every {
		wanted = append(wanted, byPos[all[i].Pos])
	}
	wanted = append(wanted, byPos[all[0].Pos]+1_000_000) // not in the queue
	slices.Sort(wanted)
	p.m.begin()
	taken := p.q.Withhold(p.now, slices.Clone(wanted))
	want := wanted[:0]
	for _, seq := range wanted {
		i := slices.IndexFunc(p.m.ready, func(x *modelMessage) bool { return byPos[x.Pos] == seq })
		if i < 0 || p.m.ready[i].deadline != 0 && p.m.ready[i].deadline <= p.now {
			continue
		}
		want = append(want, seq)
		x := p.m.ready[i]
		p.m.ready = slices.Delete(p.m.ready, i, i+1)
		p.m.unacked = append(p.m.unacked, x)
		p.handed(withheldBy, Delivery{Pos: x.Pos, Seq: seq})
	}
	p.m.sort()
	if !slices.Equal(taken, want) {
		t.Fatalf("withheld %d, want %d", taken, want)
	}
	p.effects(t)
}

// withheld draws some of the withheld messages, if any, in ascending order.
func (p *pair) withheld(t *rapid.T) (ps []store.Pos, rs []store.Range) {
	ps = slices.Clone(p.out[withheldBy])
	if len(ps) == 0 {
		return nil, nil
	}
	i := rapid.IntRange(0, len(ps)-1).Draw(t, "first")
	ps = ps[i:min(len(ps), i+rapid.IntRange(1, 100).Draw(t, "n"))]
	slices.SortFunc(ps, func(a, b store.Pos) int { return int(int64(p.seqs[a] - p.seqs[b])) })
	return ps, p.take(withheldBy, ps)
}

func (p *pair) reinstate(t *rapid.T) {
	ps, rs := p.withheld(t)
	if len(ps) == 0 {
		return
	}
	p.m.begin()
	taken := p.m.take(nil, ps)
	if rapid.Bool().Draw(t, "overtaken") {
		p.q.Mark(rs, &p.fx)
		for _, x := range taken {
			x.redelivered = true
		}
	}
	p.q.Reinstate(p.now, rs, &p.fx)
	p.m.ready = append(p.m.ready, taken...)
	p.m.sort()
	p.m.serve(p.now)
	p.effects(t)
}

func (p *pair) remove(t *rapid.T) {
	ps, rs := p.withheld(t)
	if len(ps) == 0 {
		return
	}
	p.m.begin()
	p.q.Remove(rs, &p.fx)
	for _, x := range p.m.take(nil, ps) {
		p.m.finish(x, "")
	}
	p.effects(t)
}

func (p *pair) purge(t *rapid.T) {
	if rapid.IntRange(0, 4).Draw(t, "really") > 0 {
		return // make this operation rare
	}
	p.m.begin()
	n, want := p.q.Purge(p.now, &p.fx), len(p.m.ready)
	if n != want {
		t.Fatalf("purged %d, want %d", n, want)
	}
	for _, x := range p.m.ready {
		p.m.finish(x, "")
	}
	if p.m.ready = nil; n > 0 {
		p.m.taken = 0
	}
	p.effects(t)
}

func (p *pair) tick(t *rapid.T) {
	p.now += rapid.Int64Range(0, 30).Draw(t, "ms")
	p.m.begin()
	p.q.Tick(p.now, &p.fx)
	p.m.expire(p.now)
	p.m.dispatch(p.now) // an expired message may have been blocked by the ceiling
	if want := p.m.s.Expires >= 0 && len(p.m.all) == 0 && p.now >= p.m.idle+p.m.s.Expires; p.fx.Delete != want {
		t.Fatalf("tick: delete %t, want %t", p.fx.Delete, want)
	}
	p.effects(t)
}

func (p *pair) configure(t *rapid.T) {
	s := settings().Draw(t, "settings")
	s.Kind, s.MaxPriority, s.SingleActiveConsumer = p.m.s.Kind, p.m.s.MaxPriority, p.m.s.SingleActiveConsumer
	s.TwoPriorities, s.ActivePreempts = p.m.s.TwoPriorities, p.m.s.ActivePreempts
	p.m.begin()
	p.q.Configure(p.now, s, &p.fx)
	if s.Expires != p.m.s.Expires {
		p.m.idle = p.now
	}
	p.m.s, p.settings = s, s
	p.m.expire(p.now)
	if p.m.dropHead() {
		p.m.expire(p.now)
	}
	p.effects(t)
}

// restart forgets consumers and everything that is not logged. It may switch the generation.
func (p *pair) restart(t *rapid.T) {
	if rapid.IntRange(0, 4).Draw(t, "really") > 0 {
		return // make this operation rare
	}
	if s := &p.settings; s.Kind == policy.Quorum && p.follower == nil {
		s.TwoPriorities = rapid.Bool().Draw(t, "generation 4")
		s.ActivePreempts = s.TwoPriorities
		p.m.s = *s
	}
	entries, _ := p.recovered()
	p.broker.restart()
	p.restarted(t, entries)
	p.m.next, p.m.reached, p.m.passed = p.q.NextSeq(), 0, 0 // numbers that the log never had are used again
	if p.follower != nil {
		p.failoverTo(p.q, p.upTo)
		p.m.ceiling = NoCeiling
	} else if p.m.keepsLetters {
		p.q.KeepLetters()
	}
	if p.mode == brokerMode && p.m.s.DeadLetter && p.m.dropsHead() && p.m.over(len(p.m.ready), p.m.bytes()) {
		p.q.Tick(p.now, &p.fx) // ResumeOverflow has asked for it
		p.m.expire(p.now)
		p.m.dropHead()
		p.m.expire(p.now)
	}
	p.effects(t)
}

// restarted resets the model to the recovered entries.
func (p *pair) restarted(t *rapid.T, entries []store.Entry) {
	entries = slices.DeleteFunc(entries, func(e store.Entry) bool { return e.Note() })
	held, letters := slices.Concat(p.m.ready, p.m.unacked, p.m.letters), p.m.letters
	p.m.begin()
	p.m.ready, p.m.unacked, p.m.letters, p.m.line, p.m.all, p.old = nil, nil, nil, nil, nil, nil
	p.m.idle, p.m.limitsDue, p.m.yields, p.m.taken = p.now, false, false, 0
	for _, e := range entries {
		i := slices.IndexFunc(held, func(x *modelMessage) bool { return x.Pos == e.Pos })
		if i < 0 {
			t.Fatalf("%d is in the log and not in the queue", e.Pos)
		}
		switch x := held[i]; {
		case p.m.notesLetters && slices.Contains(letters, x): // it stays a dead letter; see below
		case (x.with != nil || x.redelivered) && e.Flags&store.FlagRedelivered == 0 && x.seq >= p.m.seen:
			t.Fatalf("%d was delivered and the log does not say so", e.Pos)
		default:
			x.with, x.redelivered, x.Redelivered = nil, e.Flags&store.FlagRedelivered != 0, false
			x.count = int(e.Deliveries) // for a classic queue the log keeps only the redelivered flag
			p.m.ready = append(p.m.ready, x)
		}
	}
	for _, x := range held {
		logged := slices.ContainsFunc(entries, func(e store.Entry) bool { return e.Pos == x.Pos })
		if logged != (x.Persistent && p.m.durable || p.m.logAll) {
			t.Fatalf("%d is logged: %t", x.Pos, logged)
		}
		if logged && p.m.notesLetters && slices.Contains(letters, x) {
			p.m.deadLetter(x, x.why)
		}
	}
	p.m.sort()
}

// effects compares the effects of the queue and the model, and performs them.
func (p *pair) effects(t *rapid.T) {
	var delivered, dead []string
	p.completeOperation()
	if p.mode == brokerMode { // the broker checks postponed limits after every operation
		p.m.enforce(p.now)
	}
	for _, d := range p.fx.Deliver {
		delivered = append(delivered,
			fmt.Sprintf("%s<-%d redelivered=%t count=%d", d.Consumer.Tag, d.Pos, d.Redelivered, d.Count))
	}
	for _, d := range p.fx.DeadLetter {
		dead = append(dead, fmt.Sprintf("%d:%s", d.Pos, d.Reason))
	}
	released := slices.Clone(p.fx.Release)
	slices.Sort(released)
	slices.Sort(p.m.released)
	switch {
	case !slices.Equal(delivered, p.m.delivered):
		t.Fatalf("delivered %v\nwant %v", delivered, p.m.delivered)
	case !slices.Equal(dead, p.m.dead):
		t.Fatalf("dead %v\nwant %v", dead, p.m.dead)
	case !slices.Equal(released, p.m.released):
		t.Fatalf("released %v\nwant %v", released, p.m.released)
	}
	if p.follower != nil {
		p.follow(t)
	}
	p.perform()
	p.m.next = p.q.NextSeq()
	if p.err != nil {
		t.Fatal(p.err)
	}
}

// wantedDeadline returns when the queue should ask for a Tick. Withholding a head that waits for the ceiling can uncover an older
// message of another priority. Withhold delivers nothing, so a queue with tables then asks for a Tick at once.
func (p *pair) wantedDeadline() int64 {
	if p.q.tables != nil && len(p.m.ready) > 0 && len(p.m.line) > 0 && !p.m.held() {
		return 1
	}
	return p.m.due()
}

// compare compares the contents of the queue and the model.
func (p *pair) compare(t *rapid.T) {
	var ready, want []store.Pos
	for e := range p.q.Peek() {
		ready = append(ready, e.Pos)
	}
	for _, x := range p.m.ready {
		want = append(want, x.Pos)
	}
	st := p.q.Stats()
	switch {
	case !slices.Equal(ready, want):
		t.Fatalf("ready %v\nwant %v", ready, want)
	case st.Ready != len(want) || st.Unacked != len(p.m.unacked) || st.ReadyBytes != p.m.bytes():
		t.Fatalf("%+v\nwant %d ready of %d bytes, %d unacked", st, len(want), p.m.bytes(), len(p.m.unacked))
	case p.q.Letters() != len(p.m.letters) || p.loggedNotes() > len(p.m.letters):
		t.Fatalf("%d dead letters with %d notes, want %d", p.q.Letters(), p.loggedNotes(), len(p.m.letters))
	case p.q.Deadline() != p.wantedDeadline():
		t.Fatalf("deadline %d, want %d", p.q.Deadline(), p.wantedDeadline())
	}
	for _, mc := range p.m.all {
		if mc.c.Unacked() != mc.unacked {
			t.Fatalf("%s has %d, want %d", mc.c.Tag, mc.c.Unacked(), mc.unacked)
		}
	}
}
