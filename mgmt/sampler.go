package mgmt

import (
	"log/slog"
	"sync"
	"time"

	"amqpd/broker"
	"amqpd/cluster/meta"
	"amqpd/mgmt/nodes"
)

// sampler remembers how the figures of all nodes and of what is on them moved. One
// goroutine takes samples at every multiple of tick; it visits the queues that
// changed and every connection, so 50,000 idle queues cost nothing. Readers
// compare what an object has now with what was sampled, so rates are there at
// once and not at the next sample.
//
// No lock of the broker is taken while mu is held.
type sampler struct {
	all   *nodes.All
	clock func() int64 // unix milliseconds
	log   *slog.Logger

	// sampling is held by who changes or saves a series, before mu. It is enough to read them.
	sampling sync.Mutex
	cursor   nodes.Cursor
	readings []reading
	ticks    int64 // samples taken
	// basic is how long the pasts of queues, exchanges, connections and channels
	// are kept now: retainBasic, halved so often.
	basic    retention
	halvings int
	archive  *archive // nil: nothing is saved

	mu          sync.RWMutex
	total       *series      // of all nodes; all below is guarded by mu
	nodes       book[string] // by name
	links       book[linkName]
	vhosts      book[string]
	queues      book[uint64]
	exchanges   book[objectName]
	connections book[string]
	channels    book[string]
	// Nothing is known of these times. Those of objects may begin earlier than those of total and
	// nodes, because objects wait for their turn to be saved.
	totalGaps, objectGaps gaps
}

// objectName is an object of a virtual host.
type objectName struct{ vhost, name string }

// reading is what a figure is now.
type reading struct {
	figure figure
	value  int64
}

// sampled is a series with when it was last written.
type sampled struct {
	series
	at       int64          // unix second
	record   *record        // nil: it is not saved
	exchange *meta.Exchange // what the series of an exchange belongs to; an exchange has no ID
}

// book is the series of the objects of one kind.
type book[K comparable] map[K]*sampled

// find gives an object's series, nil where nothing is known of it.
func (b book[K]) find(key K) *series {
	if s := b[key]; s != nil {
		return &s.series
	}
	return nil
}

// note takes down an object. It returns its series if that has changed, else nil.
func (b book[K]) note(keep retention, key K, now int64, readings []reading) *sampled {
	s := b[key]
	if s == nil {
		s = &sampled{}
		b[key] = s
	}
	if s.at = now; !s.note(keep, now, readings) {
		return nil
	}
	return s
}

// drop forgets the objects that are gone.
func (b book[K]) drop(gone func(K, *sampled) bool) {
	for key, s := range b {
		if gone(key, s) {
			s.record.delete()
			delete(b, key)
		}
	}
}

// keepSince drops the objects that no sample found since now.
func (b book[K]) keepSince(now int64) {
	b.drop(func(_ K, s *sampled) bool { return s.at < now })
}

// newSampler begins with the present as the past.
func newSampler(all *nodes.All, clock func() int64, log *slog.Logger) *sampler {
	s := &sampler{all: all, clock: clock, log: log, basic: retainBasic}
	s.reset()
	return s
}

// run takes samples until stop is closed, and tells of each when it is taken.
func (s *sampler) run(stop <-chan struct{}, taken func()) {
	timer := time.NewTimer(s.untilNext())
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
			s.sample(s.clock() / 1000 / tick * tick)
			taken()
			timer.Reset(s.untilNext())
		case <-stop:
			return
		}
	}
}

// nextSample is the unix second of the next sample.
func (s *sampler) nextSample() int64 { return (s.clock()/1000/tick + 1) * tick }

// untilNext is how long it is to the next moment for a sample.
func (s *sampler) untilNext() time.Duration {
	const every = tick * 1000
	return time.Duration(every-s.clock()%every) * time.Millisecond
}

// sample writes down everything that moved, as of unix second now.
func (s *sampler) sample(now int64) {
	s.sampling.Lock()
	defer s.sampling.Unlock()
	s.ticks++
	defer s.archive.sampledAt(now)
	s.sampleNodes(now)
	s.sampleObjects(now)
	if s.ticks%sweepEvery == 0 {
		s.sweep(now)
	}
}

// sweepEvery is the ticks between two looks for pasts that nobody can ask for
// any more.
const sweepEvery = 24

// always in place of a second says that what is now has been so all along.
const always = 0

func (s *sampler) sampleNodes(now int64) {
	s.all.Look(0)
	total, list := totalReadings(s.all), s.all.Nodes()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.total.note(retainGlobal, now, total) {
		s.archive.totalChanged()
	}
	for i := range list {
		if list[i].Known {
			s.nodes.note(retainGlobal, list[i].Name, now, nodeReadings(&list[i]))
		}
		for j := range list[i].Links {
			l := &list[i].Links[j]
			s.links.note(retainGlobal, linkName{list[i].Name, l.Node}, now, linkReadings(l))
		}
	}
	s.nodes.keepSince(now)
	s.links.keepSince(now)
}

// sampleObjects writes down the figures of every connection and of queues that changed, and
// forgets what is gone, but for queues, which sweep forgets.
func (s *sampler) sampleObjects(now int64) {
	view := s.all.Definitions()
	for v := range view.Vhosts() {
		if t, ok := s.all.VhostTotals(v.Name); ok {
			s.archive.vhostChanged(v.Name, noteByName(s, &s.vhosts, retainGlobal, v.Name, now, vhostReadings(s.readings[:0], &t)))
		}
	}
	keepSince(s, &s.vhosts, now)
	s.cursor = s.all.VisitQueues(s.cursor, func(q *broker.QueueSample) bool {
		s.archive.queueChanged(view, q.ID, note(s, &s.queues, s.basic, q.ID, now, queueReadings(s.readings[:0], q)))
		return true
	})
	s.sampleExchanges(view, now)
	s.all.EachConnection(func(v *broker.ConnectionView) bool {
		noteByName(s, &s.connections, s.basic, v.Name, now,
			append(s.readings[:0], reading{figReceived, int64(v.Received)}, reading{figSent, int64(v.Sent)}))
		return true
	})
	keepSince(s, &s.connections, now)
	s.all.EachChannel(func(v *broker.ChannelView) bool {
		noteByName(s, &s.channels, s.basic, v.Name, now, counterReadings(s.readings[:0], &v.Stats))
		return true
	})
	keepSince(s, &s.channels, now)
}

// sampleExchanges keeps the past of an exchange as long as its definition is the same one. It
// may have a past and no counters, after a restart.
func (s *sampler) sampleExchanges(view *meta.View, now int64) {
	s.mu.Lock()
	s.exchanges.drop(func(name objectName, x *sampled) bool {
		defined, there := view.Exchange(name.vhost, name.name)
		return !there || defined != x.exchange
	})
	s.mu.Unlock()
	s.all.VisitExchanges(func(x *broker.ExchangeSample) bool {
		name := objectName{x.Vhost, x.Name}
		changed := note(s, &s.exchanges, s.basic, name, now, counterReadings(s.readings[:0], &x.Stats))
		s.exchanges[name].exchange, _ = s.all.Definitions().Exchange(x.Vhost, x.Name) // it may be newer than view
		s.archive.exchangeChanged(changed)
		return true
	})
}

// note is book.note under the lock. The readings' memory is used again.
func note[K comparable](s *sampler, b *book[K], keep retention, key K, now int64, readings []reading) *sampled {
	s.readings = readings
	s.mu.Lock()
	defer s.mu.Unlock()
	return b.note(keep, key, now, readings)
}

// noteByName is note for an object that is known by its name alone: one whose counters have
// fallen is another one of the same name.
func noteByName[K comparable](s *sampler, b *book[K], keep retention, key K, now int64, readings []reading) *sampled {
	if old := (*b)[key]; old != nil && old.at != now && old.fell(readings) {
		s.mu.Lock()
		old.record.delete()
		delete(*b, key)
		s.mu.Unlock()
	}
	return note(s, b, keep, key, now, readings)
}

// keepSince drops the objects of a book that no sample found since now.
func keepSince[K comparable](s *sampler, b *book[K], now int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	b.keepSince(now)
}

// sweep forgets queues that are gone and pasts that no span reaches, and sees to
// it that the rest keeps to its budget.
func (s *sampler) sweep(now int64) {
	view := s.all.Definitions()
	s.mu.Lock()
	s.queues.drop(func(id uint64, _ *sampled) bool {
		_, there := view.QueueByID(id)
		return !there
	})
	octets := s.queues.forget(s.basic, now) + s.exchanges.forget(s.basic, now) +
		s.connections.forget(s.basic, now) + s.channels.forget(s.basic, now)
	s.mu.Unlock()
	s.keepTo(s.budget(), octets)
}

// forget drops pasts that no span reaches and returns about what is left, in
// bytes.
func (b book[K]) forget(keep retention, now int64) (octets int) {
	for _, s := range b {
		if !s.forget(keep, now) {
			s.record.shrink()
		}
		octets += s.octets() + bookOctets
	}
	return octets
}

// bookOctets is about what an entry of a book takes besides its lines.
const bookOctets = 110

// The budget of pasts: a share of the memory limit, or budgetAlone bytes where
// there is none. An object keeps six steps of each span at least, so a node
// with very many of them may take more.
const (
	budgetShare  = 16
	budgetAlone  = 256 << 20
	mostHalvings = 6
)

func (s *sampler) budget() int {
	if limit := s.all.Own().MemoryLimit; limit > 0 {
		return int(min(limit/budgetShare, 1<<40))
	}
	return budgetAlone
}

// keepTo halves how long pasts are kept when they take more than the budget, and
// doubles it when they take far less.
func (s *sampler) keepTo(budget, octets int) {
	switch {
	case octets > budget && s.halvings < mostHalvings:
		s.halvings++
	case octets < budget/4 && s.halvings > 0:
		s.halvings--
	default:
		return
	}
	s.basic = retainBasic.shortened(s.halvings)
	s.log.Info("how long the figures of queues, connections and channels are kept has changed",
		"octets", octets, "budget", budget, "fine_seconds", s.basic[0].age, "coarse_seconds", s.basic[1].age)
}

// reset forgets every past: what is now counts as having always been so.
func (s *sampler) reset() {
	s.sampling.Lock()
	defer s.sampling.Unlock()
	s.mu.Lock()
	s.total, s.nodes, s.links = &series{}, book[string]{}, book[linkName]{}
	s.vhosts, s.queues, s.exchanges = book[string]{}, book[uint64]{}, book[objectName]{}
	s.connections, s.channels = book[string]{}, book[string]{}
	s.totalGaps, s.objectGaps = nil, nil
	s.mu.Unlock()
	s.cursor = nodes.Cursor{}
	s.archive.clear()
	s.sampleNodes(always)
	s.sampleObjects(always)
}
