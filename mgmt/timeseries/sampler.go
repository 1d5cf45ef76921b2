package timeseries

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/mgmt/nodes"
)

// Sampler records the metrics of all nodes and their objects over time. One goroutine takes a sample
// at every multiple of Interval. It visits the connections and queues that changed, so
// 50,000 idle queues cost nothing. Readers compare an object's current value with the samples, so
// rates respond immediately instead of at the next sample.
//
// No broker lock is taken while mu is held.
type Sampler struct {
	all   *nodes.All
	clock func() int64 // Unix milliseconds
	log   *slog.Logger

	// sampling is held, before mu, to change or save a series. Holding it is enough to read them.
	sampling   sync.Mutex
	cursor     nodes.Cursor
	clients    clientsCursor
	placed     *meta.View // the definitions at the last sample
	unreported bool       // a queue was not reported at the last sample
	readings   []Reading
	ticks      int64 // samples taken
	// basic is the current retention for queues, exchanges, connections and channels: retainBasic,
	// halved halvings times.
	basic    retention
	halvings int
	archive  *Archive // nil if nothing is saved

	week atomic.Pointer[week] // the archive's, for readers; nil if nothing is saved

	mu          sync.RWMutex
	total       *series           // cluster-wide; this and all below are guarded by mu
	nodes       seriesMap[string] // by name
	links       seriesMap[linkName]
	vhosts      seriesMap[string]
	queues      seriesMap[uint64]
	exchanges   seriesMap[objectName]
	connections seriesMap[string]
	channels    seriesMap[string]
	failovers   map[uint64]failovers // by queue
	// Periods without samples. The gaps of objects may start earlier than those of the totals and
	// nodes, because objects take turns being saved.
	totalGaps, objectGaps gaps
	began                 int64 // Unix time of the first sample, in this process or an earlier one
}

// objectName identifies an object in a virtual host.
type objectName struct{ vhost, name string }

// linkName identifies a link by the names of its two nodes.
type linkName struct{ from, to string }

// Reading is the current value of a metric.
type Reading struct {
	metric Metric
	value  int64
}

// objectSeries is an object's series with its bookkeeping.
type objectSeries struct {
	series
	at uint32 // Unix time of the last update; 32 bits keep the struct in a smaller size class
	// discovered is the Unix time of the first sample of another node's client that is older than that sample, or 0.
	discovered uint32
	record     *record        // nil if the series is not saved
	exchange   *meta.Exchange // identifies an exchange, which has no ID
	seen       broker.Peak    // a queue's latest peak as of the last sample
}

// seriesMap holds the series of all objects of one kind.
type seriesMap[K comparable] map[K]*objectSeries

// find returns an object's series, or nil if it has none.
func (b seriesMap[K]) find(key K) *series {
	if s := b[key]; s != nil {
		return &s.series
	}
	return nil
}

// update records an object's readings. It returns the series if it changed, and nil otherwise.
func (b seriesMap[K]) update(keep retention, key K, now int64, readings []Reading) *objectSeries {
	s := b[key]
	if s == nil {
		s = &objectSeries{}
		b[key] = s
	}
	s.at = uint32(now)
	if !s.update(keep, now, readings) {
		return nil
	}
	return s
}

// drop removes the objects for which gone returns true.
func (b seriesMap[K]) drop(gone func(K, *objectSeries) bool) {
	for key, s := range b {
		if gone(key, s) {
			s.record.delete()
			delete(b, key)
		}
	}
}

// dropUnseen removes the objects that were last sampled before now.
func (b seriesMap[K]) dropUnseen(now int64) {
	b.drop(func(_ K, s *objectSeries) bool { return int64(s.at) < now })
}

// NewSampler returns a sampler whose baseline is the current values. clock returns Unix milliseconds.
func NewSampler(all *nodes.All, clock func() int64, log *slog.Logger) *Sampler {
	s := &Sampler{all: all, clock: clock, log: log, basic: retainBasic}
	s.Reset()
	return s
}

// Run takes samples until stop is closed, and calls taken after each.
func (s *Sampler) Run(stop <-chan struct{}, taken func()) {
	s.all.SetMeter(s)
	timer := time.NewTimer(s.untilNext())
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
			s.Sample(s.clock() / 1000 / Interval * Interval)
			taken()
			timer.Reset(s.untilNext())
		case <-stop:
			return
		}
	}
}

// nextSample returns the Unix time of the next sample.
func (s *Sampler) nextSample() int64 { return (s.clock()/1000/Interval + 1) * Interval }

// untilNext returns the time until the next sample.
func (s *Sampler) untilNext() time.Duration {
	const every = Interval * 1000
	return time.Duration(every-s.clock()%every) * time.Millisecond
}

// Sample records everything that changed, as of Unix time now.
func (s *Sampler) Sample(now int64) {
	s.sampling.Lock()
	defer s.sampling.Unlock()
	s.ticks++
	defer s.archive.sampledAt(now)
	s.archive.closeStep(now)
	s.sampleNodes(now)
	s.sampleObjects(now)
	if s.ticks%sweepEvery == 0 {
		s.Sweep(now)
	}
}

// sweepEvery is the number of samples between sweeps for expired history.
const sweepEvery = 24

// baseline, passed as a time, means that the current values have always applied.
const baseline = 0

func (s *Sampler) sampleNodes(now int64) {
	s.all.Look(0)
	total, list := totalReadings(s.all), s.all.Nodes()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.total.update(retainGlobal, now, total) {
		s.archive.totalChanged()
	}
	for i := range list {
		s.sampleNode(&list[i], now)
		for j := range list[i].Links {
			l := &list[i].Links[j]
			s.links.update(retainGlobal, linkName{list[i].Name, l.Node}, now, LinkReadings(l))
		}
	}
	s.nodes.dropUnseen(now)
	s.links.dropUnseen(now)
}

// absentNode has the readings of a member that does not answer. A node that runs never has 0 of any of these.
var absentNode = []Reading{{Files, 0}, {Sockets, 0}, {Processes, 0}, {Memory, 0}, {DiskFree, 0}}

// sampleNode records one member. A member that is down keeps its history, because the minutes before a crash are what an
// operator looks for. REQUIRES mu.
func (s *Sampler) sampleNode(n *nodes.Node, now int64) {
	past := s.nodes.find(n.Name)
	if !n.Known {
		if past != nil {
			s.nodes.update(retainGlobal, n.Name, now, absentNode)
		}
		return
	}
	readings := NodeReadings(n)
	if past != nil {
		past.restartCounters(readings)
	}
	s.nodes.update(retainGlobal, n.Name, now, readings)
}

// sampleObjects records the connections and queues that changed. It drops deleted objects, except
// queues, which Sweep drops.
func (s *Sampler) sampleObjects(now int64) {
	view := s.all.Definitions()
	for v := range view.Vhosts() {
		if t, ok := s.all.VhostActivity(v.Name); ok {
			s.archive.vhostChanged(v.Name, updateByName(s, &s.vhosts, retainGlobal, v.Name, now, vhostReadings(s.readings[:0], &t)))
		}
	}
	for _, v := range s.vhosts {
		if int64(v.at) < now {
			v.record.forget()
		}
	}
	dropUnseen(s, &s.vhosts, now)
	s.sampleQueues(view, now)
	s.sampleFailovers(view, now)
	s.sampleExchanges(view, now)
	s.sampleClients(now)
}

// clientsCursor is what sampleClients keeps between samples.
type clientsCursor struct {
	own    uint64 // for VisitOwnClients
	closed uint64 // connections and channels so far
	remote bool   // there were clients of other nodes
}

// sampleClients records the active connections and channels. It takes a visit of all to find those that have closed.
func (s *Sampler) sampleClients(now int64) {
	before, churn := s.clients, s.all.Churn()
	s.clients.closed, s.clients.remote = churn.ConnectionsClosed+churn.ChannelsClosed, s.all.HasRemoteClients()
	if s.clients != before || before.remote || now == baseline || s.ticks%sweepEvery == 0 {
		s.sampleAllClients(now)
		return
	}
	s.clients.own = s.all.VisitOwnClients(before.own, func(v *broker.ConnectionView) {
		updateByName(s, &s.connections, s.basic, v.Name, now, connectionReadings(s.readings[:0], v))
	}, func(v *broker.ChannelView) {
		updateByName(s, &s.channels, s.basic, v.Name, now, counterReadings(s.readings[:0], &v.Stats))
	})
}

func connectionReadings(list []Reading, v *broker.ConnectionView) []Reading {
	return append(list, Reading{Received, int64(v.Received)}, Reading{Sent, int64(v.Sent)})
}

// sampleAllClients records all connections and channels. Those of other nodes are known only while somebody looks at
// them. What they did before is their baseline, or it would all count for one interval.
func (s *Sampler) sampleAllClients(now int64) {
	own, discovered := s.all.OwnName(), map[string]bool{}
	for v := range s.all.EachConnection {
		s.readings = connectionReadings(s.readings[:0], v)
		if v.Node != own && s.connections[v.Name] == nil && v.ConnectedAt.Unix() < now-Interval {
			discovered[v.Name] = true
			s.discover(&s.connections, v.Name, now, s.readings)
		}
		updateByName(s, &s.connections, s.basic, v.Name, now, s.readings)
	}
	dropUnseen(s, &s.connections, now)
	for v := range s.all.EachChannel {
		readings := counterReadings(s.readings[:0], &v.Stats)
		if discovered[v.Conn.Name] {
			s.discover(&s.channels, v.Name, now, readings)
		}
		updateByName(s, &s.channels, s.basic, v.Name, now, readings)
	}
	dropUnseen(s, &s.channels, now)
}

// discover begins the series of a client whose counters have grown over an unknown time.
func (s *Sampler) discover(b *seriesMap[string], name string, now int64, readings []Reading) {
	s.mu.Lock()
	defer s.mu.Unlock()
	b.update(s.basic, name, baseline, readings)
	(*b)[name].discovered = uint32(now)
}

// sampleExchanges keeps an exchange's history for as long as its definition stays the same object.
// After a restart an exchange may have history but no counters.
func (s *Sampler) sampleExchanges(view *meta.View, now int64) {
	s.mu.Lock()
	s.exchanges.drop(func(name objectName, x *objectSeries) bool {
		defined, exists := view.Exchange(name.vhost, name.name)
		if !exists {
			x.record.forget()
		}
		return !exists || defined != x.exchange
	})
	s.mu.Unlock()
	s.all.VisitExchanges(func(x *broker.ExchangeSample) bool {
		name := objectName{x.Vhost, x.Name}
		changed := update(s, &s.exchanges, s.basic, name, now, counterReadings(s.readings[:0], &x.Stats))
		s.exchanges[name].exchange, _ = s.all.Definitions().Exchange(x.Vhost, x.Name) // may be newer than view
		s.archive.exchangeChanged(changed)
		return true
	})
}

// update calls seriesMap.update under the lock, and keeps the readings slice for reuse.
func update[K comparable](s *Sampler, b *seriesMap[K], keep retention, key K, now int64, readings []Reading) *objectSeries {
	s.readings = readings
	s.mu.Lock()
	defer s.mu.Unlock()
	return b.update(keep, key, now, readings)
}

// updateByName is update for an object identified only by name. If its counters have decreased, it is
// a new object with the same name.
func updateByName[K comparable](s *Sampler, b *seriesMap[K], keep retention, key K, now int64, readings []Reading) *objectSeries {
	if old := (*b)[key]; old != nil && int64(old.at) != now && old.counterDecreased(readings) {
		s.mu.Lock()
		old.record.forget()
		old.record.delete()
		delete(*b, key)
		s.mu.Unlock()
	}
	return update(s, b, keep, key, now, readings)
}

// dropUnseen calls seriesMap.dropUnseen under the lock.
func dropUnseen[K comparable](s *Sampler, b *seriesMap[K], now int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	b.dropUnseen(now)
}

// Sweep drops deleted queues and expired history, and adjusts the retention to the memory budget. It
// must not run concurrently with Sample, which calls it periodically.
func (s *Sampler) Sweep(now int64) {
	view := s.all.Definitions()
	s.mu.Lock()
	s.queues.drop(func(id uint64, _ *objectSeries) bool {
		_, exists := view.QueueByID(id)
		return !exists
	})
	s.expireFailovers(view, now)
	size := s.queues.expire(s.basic, now) + s.exchanges.expire(s.basic, now) +
		s.connections.expire(s.basic, now) + s.channels.expire(s.basic, now)
	s.mu.Unlock()
	s.adjustRetention(s.budget(), size)
}

// expire drops expired history and returns the approximate size of the rest, in bytes.
func (b seriesMap[K]) expire(keep retention, now int64) (size int) {
	for _, s := range b {
		if !s.expire(keep, now) {
			s.record.shrink()
		}
		size += s.size() + entryOverhead
	}
	return size
}

// entryOverhead is the approximate size of a seriesMap entry without its metrics, in bytes.
const entryOverhead = 110

// The memory budget for history is a fraction of the memory limit, or defaultBudget bytes if there is
// no limit. Every object keeps at least six steps of each span, so a node with very many objects may
// exceed the budget.
const (
	budgetShare   = 16
	defaultBudget = 256 << 20
	maxHalvings   = 6
)

func (s *Sampler) budget() int {
	if limit := s.all.Own().MemoryLimit; limit > 0 {
		return int(min(limit/budgetShare, 1<<40))
	}
	return defaultBudget
}

// adjustRetention halves the retention when history exceeds the budget, and doubles it when history is
// far below it.
func (s *Sampler) adjustRetention(budget, size int) {
	switch {
	case size > budget && s.halvings < maxHalvings:
		s.halvings++
	case size < budget/4 && s.halvings > 0:
		s.halvings--
	default:
		return
	}
	s.basic = retainBasic.shortened(s.halvings)
	s.log.Info("changed the retention of queue, connection and channel statistics",
		"octets", size, "budget", budget, "fine_seconds", s.basic[0].age, "coarse_seconds", s.basic[1].age)
}

// Reset discards all history and makes the current values the baseline.
func (s *Sampler) Reset() {
	s.sampling.Lock()
	defer s.sampling.Unlock()
	s.mu.Lock()
	s.total, s.nodes, s.links = &series{}, seriesMap[string]{}, seriesMap[linkName]{}
	s.vhosts, s.queues, s.exchanges = seriesMap[string]{}, seriesMap[uint64]{}, seriesMap[objectName]{}
	s.connections, s.channels = seriesMap[string]{}, seriesMap[string]{}
	s.totalGaps, s.objectGaps = nil, nil
	s.began = s.nextSample() - Interval
	s.failovers = map[uint64]failovers{}
	s.mu.Unlock()
	s.cursor = nodes.Cursor{}
	s.archive.clear()
	s.sampleNodes(baseline)
	s.sampleObjects(baseline)
}
