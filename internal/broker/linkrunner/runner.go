package linkrunner

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
)

const (
	// linkTick is the time between two passes of a cluster member's runner when nothing changes. A pass
	// notices a lost lease, a new Raft leader and a lease of another node that has run out.
	linkTick = 250 * time.Millisecond
	// linkLeaseTimeout is how long links pause without a lease before they are ended. An election is shorter,
	// and should not cost a link its connections.
	linkLeaseTimeout = 10 * time.Second
	// linkRest makes the runner rest this many times as long as a pass took, so that clients that create
	// and delete queues all the time cannot keep it busy.
	linkRest    = 9
	maxLinkRest = time.Second
)

// Host is what a Runner needs of the broker.
type Host interface {
	sync.Locker // held while definitions change
	// Policies returns a virtual host's policies in view, or false if it does not exist.
	Policies(view *meta.View, vhost string) (*policy.Matcher, bool)
	// Apply changes definitions in the node's own name.
	Apply(meta.Command) error
	// Record commits a change to the cluster's own records, without an audit entry.
	Record(ctx context.Context, timeout time.Duration, c meta.Command) error
	// MayMove is false while a backup takes its snapshots.
	MayMove() bool
	// DeleteOrphans begins to delete those of the queues that this node leads, unless parameters have changed since view.
	DeleteOrphans(view *meta.View, queues []Orphan)
}

// Apply changes definitions in the name of whoever has asked for it.
type Apply func(meta.Command) error

// linkKey identifies a link on this node. A static link may have the name of a derived one.
type linkKey struct {
	meta.LinkKey
	static bool
}

// wantedLink is a link that should run on some node.
type wantedLink struct {
	LinkSpec
	kind   *LinkKind
	since  time.Time
	paused bool // its parameter has a pause mark
}

// linkChanges is a set of reasons to derive the links of a virtual host again.
type linkChanges uint8

const (
	settingsChanged linkChanges = 1 << iota
	exchangesChanged
	queuesChanged
	linksChanged // a link's definition may be gone; comes with settingsChanged
)

// Runner starts and ends the links of this node. Its goroutine compares, in passes, the links that
// should run here with those that do.
type Runner struct {
	node    *peer.Node
	host    Host
	woken   chan struct{}
	quit    chan struct{}
	loop    sync.WaitGroup
	running sync.WaitGroup // the runs
	owners  linkOwners

	// Only passes use these.
	searchDue bool // queues may have been orphaned
	orphans   []Orphan
	searched  *meta.View // in which they are orphans

	// changed holds, by virtual host, what has changed since the last derive. It is nil until the first kind is added.
	// Guarded by the host's lock.
	changed map[string]linkChanges

	// mu may be held while the host's lock is taken. It is not held while a proposal waits.
	mu       sync.Mutex
	kinds    []*LinkKind             // guarded by mu
	wanted   map[linkKey]*wantedLink // guarded by mu
	runs     map[linkKey]*LinkRun    // guarded by mu
	epochs   uint64                  // guarded by mu: runs without a record so far
	leased   time.Time               // guarded by mu: when a pass last saw a lease
	stopping bool                    // guarded by mu
	steady   *meta.View              // guarded by mu: that of the last pass, if it left nothing to wait for
}

// New returns a runner without kinds, and so without a goroutine.
func New(node *peer.Node, host Host) *Runner {
	r := &Runner{
		node: node, host: host, woken: make(chan struct{}, 1), quit: make(chan struct{}),
		wanted: map[linkKey]*wantedLink{}, runs: map[linkKey]*LinkRun{},
		owners: linkOwners{changed: map[string]time.Time{}, gone: map[string]bool{}},
	}
	r.owners.proposing, r.owners.endProposals = context.WithCancel(context.Background())
	return r
}

// Add runs the links of a kind until the runner stops. Every node of a cluster must call it with
// the same kinds.
func (r *Runner) Add(kind LinkKind) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stopping {
		return
	}
	r.kinds = append(r.kinds, &kind)
	for _, s := range kind.Static {
		r.wanted[linkKey{meta.LinkKey{Vhost: s.Vhost, Kind: kind.Name, Name: s.Name}, true}] = &wantedLink{s, &kind, time.Now(), false}
	}
	r.host.Lock()
	r.changed = map[string]linkChanges{}
	r.changeAll()
	r.host.Unlock()
	if len(r.kinds) == 1 {
		r.owners.follow(nil, true) // what happened to nodes before the start is unknown
		r.loop.Go(r.run)
	}
	r.wake()
}

func (r *Runner) wake() {
	select {
	case r.woken <- struct{}{}:
	default:
	}
}

// changeAll marks every virtual host as changed. REQUIRES the host's lock.
func (r *Runner) changeAll() {
	for v := range r.node.View().Vhosts() {
		r.changed[v.Name] |= settingsChanged | linksChanged
	}
}

// Follow notes a change of definitions. REQUIRES the host's lock.
func (r *Runner) Follow(result *meta.Result, snapshot bool) {
	r.owners.follow(result.Nodes, snapshot)
	r.owners.noteReturns(r.node.View(), result.Nodes, snapshot)
	if r.changed == nil {
		return
	}
	for _, s := range result.Settings {
		switch {
		case s.Kind == "global-parameter":
			r.changeAll()
			r.wake() // a restore and closing also pause static links
		case s.Kind == "parameter":
			r.changed[s.Vhost] |= settingsChanged | linksChanged
		case s.Vhost != "":
			r.changed[s.Vhost] |= settingsChanged
		}
	}
	for _, name := range result.Removed.Vhosts {
		r.changed[name] |= linksChanged
	}
	for _, o := range [...]*meta.Objects{&result.Added, &result.Removed} {
		for _, name := range o.Vhosts {
			r.changed[name] |= settingsChanged
		}
		for _, x := range o.Exchanges {
			r.changed[x.Vhost] |= exchangesChanged
		}
		for _, q := range o.Queues {
			r.changed[q.Vhost] |= queuesChanged
		}
	}
	if len(r.changed)+len(result.Nodes)+len(result.Placed) > 0 || result.Links || snapshot {
		r.wake()
	}
}

// run is the runner's goroutine.
func (r *Runner) run() {
	var tick <-chan time.Time
	var rested time.Time // the earliest time for the next pass
	for {
		select {
		case <-r.woken:
		case <-tick:
			if len(r.orphans) == 0 && r.stillSteady() {
				tick = time.After(linkTick)
				continue
			}
		case <-r.quit:
			return
		}
		if !r.restUntil(rested) {
			return
		}
		began := time.Now()
		commands, busy := r.pass(began)
		rest := min(linkRest*time.Since(began), maxLinkRest)
		r.propose(r.owners.proposing, commands)
		r.deleteOrphans()
		tick = nil
		if busy && !r.node.Single() || len(r.orphans) > 0 {
			tick = time.After(linkTick)
		}
		rested = time.Now().Add(max(rest, time.Millisecond))
	}
}

// restUntil waits until the given time, so that one pass covers a burst of changes. It returns false if the runner stops.
func (r *Runner) restUntil(end time.Time) bool {
	select {
	case <-time.After(time.Until(end)):
	case <-r.quit:
		return false
	}
	select {
	case <-r.woken: // the next pass covers this change too
	default:
	}
	return true
}

// stillSteady reports whether a pass would find nothing to do, so that idle links cost the runner nothing.
func (r *Runner) stillSteady() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	steady := r.steady == r.node.View() && r.node.HoldsLease()
	if steady {
		r.leased = time.Now()
	}
	return steady
}

// pass ends and starts runs, and returns what the cluster should be told. busy is false if there are no links.
func (r *Runner) pass(now time.Time) (commands []meta.Command, busy bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	view := r.derive()
	if r.node.HoldsLease() {
		r.leased = now
	}
	toggled := map[linkKey]*LinkStatus{}
	for key, l := range r.runs {
		if cause := r.causeToEnd(view, l, now); cause != nil {
			l.end(cause)
			if errors.Is(cause, errLinkMoved) || errors.Is(cause, errLinkNoLease) || view.Restoring() || view.Closed() {
				l.hurry()
			}
		}
		// A run with a record stays listed until that is released, so that its epoch is not used twice.
		if l.over() && !view.Owns(l.record) {
			if l.isToggled() {
				toggled[key] = new(l.currentStatus())
			}
			delete(r.runs, key)
			r.searchDue = true // it may have declared a queue as it ended
		}
	}
	r.findOrphans(view)
	for key, w := range r.wanted {
		if r.runs[key] != nil {
			continue
		}
		if record, here := r.placedHere(view, key, w); here && (record.Epoch == 0 || r.leased.Equal(now)) {
			r.start(key, w, record, w.pause(view), toggled[key])
		}
	}
	r.steady = nil
	if !r.node.Single() && r.leased.Equal(now) {
		if commands = r.settleOwners(view, now); len(commands) == 0 && r.allOwned(view) {
			r.steady = view
		}
	}
	busy = len(r.wanted)+len(r.runs) > 0
	for range view.Links() {
		return commands, true
	}
	return commands, busy
}

// derive brings wanted up to date, and returns the definitions that it now reflects. REQUIRES mu.
func (r *Runner) derive() *meta.View {
	r.host.Lock()
	view, changed := r.node.View(), r.changed
	r.changed = map[string]linkChanges{} // a cleared one would stay as large as it ever was
	r.host.Unlock()
	if len(changed) == 0 {
		return view
	}
	derived := map[linkKey]*wantedLink{}
	for vhost, what := range changed {
		r.searchDue = r.searchDue || what&linksChanged != 0
		policies, exists := r.host.Policies(view, vhost)
		if !exists {
			continue
		}
		for _, kind := range r.kinds {
			if !kind.dependsOn(what) {
				continue
			}
			for _, s := range kind.Derive(LinkDefinitions{vhost, view, policies}) {
				s.Vhost = vhost
				derived[linkKey{LinkKey: meta.LinkKey{Vhost: vhost, Kind: kind.Name, Name: s.Name}}] = &wantedLink{s, kind, time.Now(), isPaused(view, s.Parameter)}
			}
		}
	}
	maps.DeleteFunc(r.wanted, func(key linkKey, w *wantedLink) bool { return !key.static && w.kind.dependsOn(changed[key.Vhost]) })
	maps.Copy(r.wanted, derived)
	return view
}

// dependsOn reports whether the changes may affect the kind's derived links.
func (k *LinkKind) dependsOn(what linkChanges) bool {
	return k.Derive != nil && (what&settingsChanged != 0 || k.PerExchange && what&exchangesChanged != 0 || k.PerQueue && what&queuesChanged != 0)
}

// causeToEnd returns why a run must end, or nil. REQUIRES mu.
func (r *Runner) causeToEnd(view *meta.View, l *LinkRun, now time.Time) error {
	w := r.wanted[l.key]
	switch {
	case w == nil:
		return ErrLinkRemoved
	case w.Version != l.Version:
		return errLinkChanged
	case view.IsPausedShovel(w.Parameter) != errors.Is(l.pause, errPausedByOperator):
		return errLinkToggled
	case !errors.Is(w.pause(view), l.pause):
		return errLinkChanged
	case l.record.Epoch != 0 && !l.Exclusive && now.Sub(r.leased) >= linkLeaseTimeout:
		return errLinkNoLease
	}
	if record, here := r.placedHere(view, l.key, w); !here || record != l.record {
		return errLinkMoved
	}
	return nil
}

// placedHere reports whether a link should run on this node, and returns its record if it needs one.
func (r *Runner) placedHere(view *meta.View, key linkKey, w *wantedLink) (record meta.Link, here bool) {
	switch {
	case r.node.Single() || key.static:
		return record, true
	case w.Pinned:
		n := queueLeader(view, w.Vhost, w.Queue)
		return record, n != nil && n.ID == r.node.ID()
	}
	l, owned := view.Link(key.LinkKey)
	self, known := view.Node(r.node.ID())
	if !owned || !known || l.Node != self.ID || l.Process != self.Process || (self.Draining || self.Leaving) && !w.Exclusive {
		return record, false
	}
	return *l, true
}

// queueLeader returns the node that leads a queue, or nil.
func queueLeader(view *meta.View, vhost, name string) *meta.Node {
	if q, exists := view.Queue(vhost, name); exists {
		if p, placed := view.Placement(q.ID); placed {
			n, _ := view.NodeNumbered(p.Leader)
			return n
		}
	}
	return nil
}

// start begins a run. REQUIRES mu.
func (r *Runner) start(key linkKey, w *wantedLink, record meta.Link, pause error, earlier *LinkStatus) {
	l := &LinkRun{LinkSpec: w.LinkSpec, Epoch: record.Epoch, runner: r, key: key, record: record, pause: pause, status: w.status(key)}
	l.kind, l.earlier = w.kind, earlier
	if record.Epoch == 0 {
		r.epochs++
		l.Epoch = r.epochs
	}
	l.status.Node, l.status.Since = r.node.Name(), time.Now()
	l.ctx, l.end = context.WithCancelCause(context.Background())
	l.urgent, l.hurry = context.WithCancel(context.Background())
	r.runs[key] = l
	r.running.Go(func() {
		if pause == nil {
			w.kind.Run(l.ctx, l)
		} else {
			l.SetState(LinkPaused, pause)
			if w.kind.Rest != nil {
				w.kind.Rest(l.ctx, l)
			}
		}
		l.mu.Lock()
		l.returned = true
		l.mu.Unlock()
		r.wake()
	})
}

// Stop ends all runs, and hands their links to other nodes. If ctx ends before the runs do, the links
// move only when this node is fenced, and the caller must call Wait.
func (r *Runner) Stop(ctx context.Context) {
	r.mu.Lock()
	again := r.stopping
	r.stopping = true
	r.mu.Unlock()
	if again {
		return
	}
	close(r.quit)
	r.owners.endProposals()
	r.loop.Wait()
	r.mu.Lock()
	for _, l := range r.runs {
		l.end(errLinkShutdown)
		l.hurry()
	}
	r.mu.Unlock()
	ended := make(chan struct{})
	go func() { r.running.Wait(); close(ended) }()
	select {
	case <-ended:
		r.handOver(ctx)
	case <-ctx.Done():
	}
}

// Wait waits until all runs have returned.
func (r *Runner) Wait() { r.running.Wait() }
