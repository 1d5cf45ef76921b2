package cluster

import (
	"context"
	"slices"
	"sort"
	"sync"
	"time"
)

// Propose waits for every process that serves clients, so one with a slow disk or link would set the pace
// for all. The leader therefore tells a member when it is late with a change. That member stops relying
// on its machine being current, and only then tells the leader not to wait for it.

const (
	// lagLimit is how long after half of the members a member may apply a change without being late.
	lagLimit = 80 * time.Millisecond
	// lagTick is how often the leader looks for late members while a change is spreading.
	lagTick = lagLimit / 4
	// lagMemory is how long the leader remembers the time of a change.
	lagMemory = 5 * time.Second
	// shortestHold and longestHold bound the time for which a member that was late must be on time
	// before it is waited for again. The time doubles if it is late again within longestHold.
	shortestHold = time.Second
	longestHold  = 32 * time.Second
)

// spreading is a change that some member has not applied yet.
type spreading struct {
	index uint64
	at    time.Time // when the leader applied it
	due   time.Time // when a member without it is late; zero until half of the members have it
}

// noteSpread records the leader's latest change, and how far the members have come.
func (l *leadership) noteSpread(members map[string]memberState) {
	last, now := l.fsm.lastChange(), time.Now()
	applied := []uint64{last}
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, p := range l.members {
		if members[id].Present && p.answers != nil && p.heartbeat.Seq > 0 {
			applied = append(applied, p.heartbeat.Applied)
		}
	}
	slices.Sort(applied)
	if last > l.lastSpread {
		l.lastSpread, l.spreading = last, append(l.spreading, spreading{index: last, at: now})
		signal(l.spreads)
	}
	for i := l.firstAfter(applied[len(applied)/2]) - 1; i >= 0 && l.spreading[i].due.IsZero(); i-- {
		c := &l.spreading[i]
		c.due = now.Add(max(lagLimit, (slowerBy-1)*now.Sub(c.at)))
	}
	for len(l.spreading) > 0 && (l.spreading[0].index <= applied[0] || now.Sub(l.spreading[0].at) > lagMemory) {
		l.spreading = l.spreading[1:]
	}
}

// firstAfter returns the position in spreading of the first change after index. The caller holds mu.
func (l *leadership) firstAfter(index uint64) int {
	return sort.Search(len(l.spreading), func(i int) bool { return l.spreading[i].index > index })
}

// watchLag tells late members that they are, until ctx ends.
func (l *leadership) watchLag(ctx context.Context) {
	for {
		select {
		case <-l.spreads:
		case <-ctx.Done():
			return
		}
		for sleep(ctx, lagTick) && l.tellLate(ctx) {
		}
	}
}

// tellLate tells the members that are late now, and reports whether any change is still spreading. The
// delay may be on the leader's own link, so it allows for the current round trip to a majority.
func (l *leadership) tellLate(ctx context.Context) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if asked := time.Now(); len(l.lateAt(asked)) > 0 {
		l.mu.Unlock()
		leads := l.verify(ctx)
		trip := time.Since(asked)
		l.mu.Lock()
		for _, p := range l.lateAt(asked.Add(-(slowerBy - 1) * trip)) {
			if leads && p.offer(answer{Late: true}) {
				p.toldLate = time.Now()
			}
		}
	}
	return len(l.spreading) > 0
}

// lateAt returns the members that still lack a change that was due at the given time, unless they have
// just been told. The caller holds mu.
func (l *leadership) lateAt(at time.Time) (late []*presence) {
	for _, p := range l.members {
		i := l.firstAfter(p.heartbeat.Applied)
		if i == len(l.spreading) || p.heartbeat.Seq == 0 || p.answers == nil || time.Since(p.toldLate) < leaderTick {
			continue
		}
		if due := l.spreading[i].due; !due.IsZero() && at.After(due) {
			late = append(late, p)
		}
	}
	return late
}

// keepPace takes this process out of the set that Propose waits for, for as long as it is late.
func (n *Node) keepPace() {
	hold := shortestHold
	var recovered time.Time
	for {
		select {
		case <-n.session.late:
		case <-n.ctx.Done():
			return
		}
		if !n.serving.Load() {
			continue
		}
		if hold = min(2*hold, longestHold); time.Since(recovered) > longestHold {
			hold = shortestHold
		}
		n.behind.Store(true)
		warned := n.sitOut(hold)
		for !n.rejoin() && n.ctx.Err() == nil {
			hold = min(2*hold, longestHold)
			warned = n.sitOut(hold) || warned
		}
		n.behind.Store(false)
		if recovered = time.Now(); warned && n.ctx.Err() == nil {
			n.log.Info("this node applies changes of definitions in time again")
		}
	}
}

// sitOut tells the leader not to wait for this process, and returns when it has not been late for hold.
// It logs a lasting delay, and reports whether it did.
func (n *Node) sitOut(hold time.Duration) (warned bool) {
	n.excused.Store(true)
	n.session.sendNow()
	for began := time.Now(); ; {
		select {
		case <-n.session.late:
		case <-time.After(hold):
			return warned
		case <-n.ctx.Done():
			return warned
		}
		if !warned && time.Since(began) > lagMemory {
			warned = true
			n.log.Warn("this node applies changes of definitions much later than the others, because its disk or network is slow: " +
				"they do not wait for it, and its clients wait for it to catch up")
		}
	}
}

// rejoin makes the leader wait for this process again, and catches up with the changes for which it did
// not. It returns false if the process is late again first.
func (n *Node) rejoin() bool {
	n.excused.Store(false)
	ctx, cancel := context.WithCancel(n.ctx)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- n.CatchUp(ctx) }()
	select {
	case err := <-done:
		return err == nil
	case <-n.session.late:
		return false
	}
}

// Lease is Leased in two parts. held means that this process has a lease. current means that its machine
// also has every change that any client has seen. A slow process holds its lease without being current,
// and must call CatchUp before it answers a client.
func (n *Node) Lease() (held, current bool) {
	applied, registered := n.fsm.appliedState()
	held = registered && n.session.leased(applied)
	return held, held && !n.behind.Load()
}

// CatchUp is like Barrier, but waits only for the entries that reach the Machine. On a slow disk that
// usually saves a sync.
func (n *Node) CatchUp(ctx context.Context) error {
	ctx, cancel := n.during(ctx)
	defer cancel()
	a, err := n.session.read(ctx)
	if err != nil {
		return err
	}
	return n.fsm.wait(ctx, a.lastChange())
}

// timings holds the latest durations of a recurring operation.
type timings struct {
	mu     sync.Mutex
	latest [3]time.Duration
	next   int
}

// since records an operation that began at the given time and has just ended.
func (t *timings) since(began time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.latest[t.next], t.next = time.Since(began), (t.next+1)%len(t.latest)
}

// bounds returns the shortest and the longest of the durations.
func (t *timings) bounds() (least, most time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Min(t.latest[:]), slices.Max(t.latest[:])
}

// signal wakes the reader of c, which has a buffer of one, without blocking.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
