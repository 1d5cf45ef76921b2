package lww

import (
	"errors"
	"maps"
	"slices"
)

// Request is what a node sends to a peer. The peer passes it to Handle.
type Request struct {
	Records [][]byte
	Sums    []uint64 // of the sender's buckets; begins a round
	Covered Mark     // ends a round: with Records, the peer has whatever the sender had at this mark
	Echo    Mark     // the last Covered that the sender has got from the peer
	Members uint64   // hash of the members that the sender knows
	Pull    Mark     // asks the peer to say when it has sent all its writes so far
	Pulled  Mark     // says so for the peer's Pull
	Last    bool     // the sender has called Depart; with Records, the peer has all its writes
	Absence Absence  // the members that the sender misses
}

// Mark is a point in the history of one process's table. The zero value is none.
type Mark struct {
	Process uint32
	Next    uint64 // the first sequence number after the point
}

// Reply is the answer to a Request. It is empty unless that begins a round.
type Reply struct {
	Differing []uint16 // the buckets whose sums differ
	Digests   []uint64 // of the peer's entries in those buckets
	InDoubt   bool     // see Table.Doubt
}

// requestBytes is the size of its records at which a request is full.
const requestBytes = 1 << 20

// peer is what a node knows about another member. It is guarded by Table.mu.
type peer struct {
	link    *Link  // nil while there is none
	covered Mark   // the peer's last Request.Covered
	pull    Mark   // its last Request.Pull
	echoed  uint64 // the peer has the entries up to this sequence number, and sends nothing older

	silent    bool    // nothing has been exchanged since the last sweep
	absent    bool    // nor between the last two sweeps
	absence   Absence // its last Request.Absence
	agreement agreement
}

// askRound makes the peer's link begin a round, after the one that is under way.
func (p *peer) askRound() {
	if p.link != nil {
		p.link.roundDue = true
		p.link.wake()
	}
}

// SetMembers names the nodes that have the table, including those that are down.
func (t *Table) SetMembers(self string, others []string) {
	members := hashOf(self)
	for _, id := range others {
		members += hashOf(id)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if members == t.members {
		return
	}
	before := t.peers
	t.members, t.peers = members, map[string]*peer{}
	for _, id := range others {
		if t.peers[id] = new(peer); before[id] != nil {
			t.peers[id].link, t.peers[id].pull = before[id].link, before[id].pull
		}
	}
	t.endAbsence()
	t.distrust(func(id string) bool { return t.peers[id] == nil })
}

// Repair begins a round on every link. Call it when a peer's connection has ended, because it may have
// sent its last writes to only some nodes.
func (t *Table) Repair() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.peers {
		p.askRound()
	}
}

// Pull asks all peers for the writes that they have yet to send. Those of a peer have arrived when Pulled
// returns at least the ticket for one of its requests.
func (t *Table) Pull() (ticket uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pulls++
	t.wakeLinks()
	return t.pulls
}

// Depart promises that no client writes to this table any more. Each link says so once it has sent everything; see Request.Last.
func (t *Table) Depart() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.departed = true
	t.wakeLinks()
}

// wakeLinks REQUIRES mu.
func (t *Table) wakeLinks() {
	for _, p := range t.peers {
		if p.link != nil {
			p.link.wake()
		}
	}
}

// Pulled returns the latest ticket of Pull that a handled request answers, or 0.
func (t *Table) Pulled(r *Request) (ticket uint64) {
	if r.Pulled.Process != t.o.Process {
		return 0
	}
	return r.Pulled.Next
}

// Link is the sending end of one connection to a peer. One goroutine calls Next, sends the request, and
// passes the reply to Done. After any failure it needs a new link.
type Link struct {
	t    *Table
	id   string
	wake func()

	written  map[Key]struct{} // guarded by Table.mu: this node's writes since Next took the last ones
	roundDue bool             // guarded by Table.mu

	sending  []Key  // writes that Next has taken and not yet sent
	upTo     uint64 // the table's sequence number when it took them
	asked    Mark   // the peer's Pull at that moment
	acked    uint64
	round    Mark    // where the current round began
	lacking  []Key   // what that round has yet to send
	told     [3]Mark // Echo, Pull and Pulled of the last request
	compares bool    // the last request began a round

	departs  bool // the table had departed when the writes in sending were taken
	toldLast bool // Request.Last of the previous request
}

// Link returns a new link to a member, in place of any earlier one. wake is called under the table's lock
// when Next may have a request.
func (t *Table) Link(id string, wake func()) *Link {
	l := &Link{t: t, id: id, wake: wake, roundDue: true}
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.peers[id]; p != nil {
		p.link = l
	}
	return l
}

// Close stops the link from collecting writes.
func (l *Link) Close() {
	l.t.mu.Lock()
	defer l.t.mu.Unlock()
	if p := l.t.peers[l.id]; p != nil && p.link == l {
		p.link = nil
	}
}

// announce hands a write to the links, and returns its sequence number. REQUIRES mu.
func (t *Table) announce(k Key) uint64 {
	for _, p := range t.peers {
		if l := p.link; l != nil {
			if l.written == nil {
				l.written = map[Key]struct{}{}
				l.wake()
			}
			l.written[k] = struct{}{}
		}
	}
	return t.seq
}

// Next returns the next request, or nil if there is nothing to send. An error is one of Log.Take.
func (l *Link) Next() (r *Request, err error) {
	r, written := l.begin()
	if written != nil {
		l.sending = slices.Collect(maps.Keys(written))
	}
	room := requestBytes
	if l.sending, err = l.fill(r, l.sending, &room); err != nil {
		return nil, err
	}
	room = max(room, requestBytes/8) // a round ends even if writes never do
	if l.lacking, err = l.fill(r, l.lacking, &room); err != nil {
		return nil, err
	}
	if r.Sums == nil && len(l.lacking) == 0 {
		r.Covered, l.round = l.round, Mark{}
	}
	if len(l.sending) == 0 {
		r.Pulled = l.asked
	}
	r.Last = l.departs && len(l.sending) == 0 && r.Sums == nil && len(l.lacking) == 0
	marks := [...]Mark{r.Echo, r.Pull, r.Pulled}
	if r.Records == nil && r.Sums == nil && r.Covered == (Mark{}) && marks == l.told && r.Last == l.toldLast && l.acked == l.upTo {
		return nil, nil
	}
	l.told, l.compares = marks, r.Sums != nil
	l.toldLast = r.Last
	return r, nil
}

// begin returns a request without records, and the new writes if the earlier ones are sent.
func (l *Link) begin() (r *Request, written map[Key]struct{}) {
	t := l.t
	t.mu.Lock()
	defer t.mu.Unlock()
	r = &Request{Members: t.members, Pull: Mark{t.o.Process, t.pulls}, Absence: t.absence}
	if p := t.peers[l.id]; p != nil {
		if r.Echo = p.covered; len(l.sending) == 0 {
			l.asked = p.pull
		}
	}
	if len(l.sending) == 0 {
		l.departs = t.departed
	}
	if len(l.sending) == 0 && l.written != nil {
		written, l.written, l.upTo = l.written, nil, t.seq
	}
	if l.roundDue && l.round == (Mark{}) {
		l.roundDue, l.round, r.Sums = false, Mark{t.o.Process, t.seq + 1}, slices.Clone(t.bucketSums()[:])
	}
	return r, written
}

// fill adds the current records of keys to r while there is room, and returns the remaining keys.
func (l *Link) fill(r *Request, keys []Key, room *int) ([]Key, error) {
	for ; len(keys) > 0; keys = keys[1:] {
		if *room <= 0 {
			return keys, nil
		}
		record, err := l.t.record(keys[0], l.sends)
		if err != nil && !errors.Is(err, ErrLost) {
			return nil, err
		}
		if record != nil {
			r.Records, *room = append(r.Records, record), *room-len(record)
		}
	}
	return nil, nil
}

// sends reports whether the peer is to get an entry, and records the exchange. REQUIRES Table.mu.
func (l *Link) sends(e *entry) bool {
	t := l.t
	t.noteExchange(l.id) // first, because an absent peer needs what is stable only among the others
	if e.size > 0 {
		return !t.doubt.covers(e)
	}
	return e.seq > t.stable.upTo && (t.unseen == nil || e.seq > t.unseen.stable.upTo)
}

// Done takes the reply to the last request. The peer now has on disk the writes that were made since the
// link began, up to the sequence number acked.
func (l *Link) Done(reply *Reply) (acked uint64) {
	if len(reply.Differing) > 0 {
		var differs [buckets]bool
		for _, b := range reply.Differing {
			differs[b%buckets] = true
		}
		slices.Sort(reply.Digests)
		l.t.mu.Lock()
		all := l.t.snapshot()
		l.t.mu.Unlock()
		for scope, e := range all {
			if !differs[e.bucket()] {
				continue
			}
			if _, has := slices.BinarySearch(reply.Digests, e.digest()); !has {
				l.lacking = append(l.lacking, Key{scope, e.name})
			}
		}
	}
	if l.compares {
		l.t.settleDoubt(l.id, reply.InDoubt, l.lacking)
	}
	if len(l.sending) == 0 {
		l.acked = l.upTo
	}
	return l.acked
}

// Behind reports whether the link has more writes to send than its last request had room for.
func (l *Link) Behind() bool { return len(l.sending) > 0 }

// Receiver is what Handle needs from the node. It is called without the table's lock.
type Receiver interface {
	// Wants reports whether the node keeps a scope's entries. An error fails the request.
	Wants(scope string) (bool, error)
	// Sync waits until the Log is durable.
	Sync() error
}

// Handle processes a peer's request. Requests of one peer must be handled in order, also across connections.
func (t *Table) Handle(id string, r *Request, node Receiver) (*Reply, error) {
	if len(r.Sums) != 0 && len(r.Sums) != buckets {
		return nil, ErrMalformed
	}
	wanted := map[string]bool{}
	for _, record := range r.Records {
		it, err := parse(record)
		if _, asked := wanted[it.Scope]; err == nil && !asked {
			wanted[it.Scope], err = node.Wants(it.Scope)
		}
		if err != nil {
			return nil, err
		}
		if wanted[it.Scope] {
			t.merge(id, &it)
		}
	}
	reply := t.compare(r.Sums)
	if len(r.Records) > 0 || r.Covered.Next > 0 {
		if err := node.Sync(); err != nil {
			return nil, err
		}
	}
	t.noteMarks(id, r)
	return reply, nil
}

// merge stores a peer's item if it is newer than this node's.
func (t *Table) merge(id string, it *Item) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.noteExchange(id)
	if old := t.find(it.Key); old == nil || old.version().compare(it.Version) < 0 {
		t.store(it, nil)
	}
}

// compare answers the beginning of a round.
func (t *Table) compare(sums []uint64) *Reply {
	reply := new(Reply)
	if len(sums) == 0 {
		return reply
	}
	var differs [buckets]bool
	t.mu.Lock()
	reply.InDoubt = len(t.doubt.trusted) > 0
	for b, sum := range t.bucketSums() {
		if differs[b] = sum != sums[b]; differs[b] {
			reply.Differing = append(reply.Differing, uint16(b))
		}
	}
	if len(reply.Differing) == 0 {
		t.mu.Unlock()
		return reply
	}
	all := t.snapshot()
	t.mu.Unlock()
	for _, e := range all {
		if differs[e.bucket()] {
			reply.Digests = append(reply.Digests, e.digest())
		}
	}
	return reply
}

// noteMarks records a request's marks. An echo counts only if both nodes know the same members, because
// the peer may have given an older value to a member that this node would not wait for.
func (t *Table) noteMarks(id string, r *Request) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.peers[id]
	if p == nil {
		return
	}
	t.noteExchange(id)
	t.noteAbsence(p, r)
	if r.Echo.Next > 0 && r.Echo.Process == t.o.Process && r.Members == t.members {
		p.echoed = max(p.echoed, r.Echo.Next-1)
	}
	if r.Covered.Next > 0 {
		p.covered = r.Covered
	}
	if p.link != nil && (r.Covered.Next > 0 || r.Pull != p.pull) {
		p.link.wake()
	}
	p.pull = r.Pull
}
