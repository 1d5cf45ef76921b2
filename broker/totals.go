package broker

import "sync"

// Totals are the figures of a virtual host, or of the node (management-api
// §8.1, §8.8). It is a plain value of numbers.
type Totals struct {
	// Stats has all counters but PublishIn and PublishOut, and for a virtual host
	// not DiskReads. Counts of channels and queues that are gone stay in them.
	Stats Counters

	Ready, Unacked           int64 // messages of all queues
	Letters                  int64 // dead letters that wait in their old queues
	ReadyBytes, UnackedBytes int64 // bytes of their bodies
	Queues                   int   // on the node; of a virtual host those of all nodes
	Consumers                int
	Connections, Channels    int    // open ones
	Received, Sent           uint64 // bytes from and to clients, connections that are gone included

	ReceivedPackets, SentPackets uint64 // reads and writes that took, gone connections included
	PublishedConfirm             uint64 // of Publish, those on channels in confirm mode
}

// Messages is what the queues hold.
func (t *Totals) Messages() int64 { return t.Ready + t.Unacked + t.Letters }

// ledger adds up Totals from differences. Each is noted under the lock of the
// queue or the output that it is of, so nothing is noted twice.
type ledger struct {
	mu sync.Mutex
	t  Totals // guarded by mu
}

// Totals are the node's totals now. It costs a short look at every connection
// and at each queue that changed since the last call.
func (b *Broker) Totals() Totals {
	b.updateTotals()
	t := b.ledger.read()
	s := b.store.Stats()
	t.Stats[DiskReads] = s.DiskReads
	t.Queues = b.state.View().LedBy(b.id)
	return t
}

// VhostTotals are a virtual host's totals as of the last call of Totals, or of
// itself with fresh set; false: there is no such virtual host. A caller that
// wants many calls Totals once.
func (b *Broker) VhostTotals(name string, fresh bool) (Totals, bool) {
	v := b.vhost(name)
	if v == nil {
		return Totals{}, false
	}
	if fresh {
		b.updateTotals()
	}
	t := v.ledger.read()
	t.Queues = b.state.View().QueueCount(name)
	return t, true
}

// read returns the totals with their sums.
func (l *ledger) read() Totals {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.t
	t.Stats.sum()
	return t
}

// add notes differences.
func (l *ledger) add(d *Totals) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.t.Add(d)
}

// Add adds d to t.
func (t *Totals) Add(d *Totals) {
	t.Stats.add(&d.Stats)
	t.Ready, t.Unacked = t.Ready+d.Ready, t.Unacked+d.Unacked
	t.Letters += d.Letters
	t.ReadyBytes, t.UnackedBytes = t.ReadyBytes+d.ReadyBytes, t.UnackedBytes+d.UnackedBytes
	t.Queues, t.Consumers = t.Queues+d.Queues, t.Consumers+d.Consumers
	t.Connections, t.Channels = t.Connections+d.Connections, t.Channels+d.Channels
	t.Received, t.Sent = t.Received+d.Received, t.Sent+d.Sent
	t.ReceivedPackets, t.SentPackets = t.ReceivedPackets+d.ReceivedPackets, t.SentPackets+d.SentPackets
	t.PublishedConfirm += d.PublishedConfirm
}

// totalsCursor is what updateTotals remembers between two runs.
type totalsCursor struct {
	mu     sync.Mutex // held during one; first of all locks that it takes
	cursor uint64
	queues []*localQueue // working memory
}

// updateTotals brings the ledgers up to date: queues that changed, and all
// connections.
func (b *Broker) updateTotals() {
	s := &b.totalsCursor
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queues, s.cursor = b.changes.since(s.cursor, s.queues[:0])
	for i, q := range s.queues {
		q.mu.Lock()
		q.noteLocked()
		q.mu.Unlock()
		s.queues[i] = nil
	}
	live := map[*vhost]*Totals{}
	for _, c := range b.connections() {
		if v, channels := c.note(); v != nil {
			t := live[v]
			if t == nil {
				t = &Totals{}
				live[v] = t
			}
			t.Connections++
			t.Channels += channels
		}
	}
	b.setLive(live)
}

// setLive notes how many connections and channels there are.
func (b *Broker) setLive(live map[*vhost]*Totals) {
	var connections, channels int
	for _, v := range b.allVhosts() {
		var t Totals
		if have := live[v]; have != nil {
			t = *have
		}
		connections, channels = connections+t.Connections, channels+t.Channels
		v.ledger.mu.Lock()
		v.ledger.t.Connections, v.ledger.t.Channels = t.Connections, t.Channels
		v.ledger.mu.Unlock()
	}
	b.ledger.mu.Lock()
	b.ledger.t.Connections, b.ledger.t.Channels = connections, channels
	b.ledger.mu.Unlock()
}
