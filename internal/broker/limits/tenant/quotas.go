package tenant

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster/meta"
)

// Host is what the quotas need of the broker.
type Host interface {
	// StoredBytes returns this node's share of each virtual host's stored bytes. It may leave out those with none.
	StoredBytes() map[string]int64
	// Survey describes this node's queues in a virtual host that has a size limit. minBacklog is in bytes.
	Survey(vhost string, minBacklog int64) Usage
}

// Usage is the result of Host.Survey.
type Usage struct {
	Backlogs []string // the queues that store at least minBacklog, and have unacknowledged deliveries
	Counting bool     // the size of some queue is not known yet
}

// Owner names a virtual host or a user.
type Owner struct {
	User bool
	Name string
}

// limit returns the value of one of the owner's limits, or -1 for none.
func (o Owner) limit(view *meta.View, name string) int64 {
	var value int64
	var set bool
	if o.User {
		if u, exists := view.User(o.Name); exists {
			value, set = u.Limit(name)
		}
	} else if v, exists := view.Vhost(o.Name); exists {
		value, set = v.Limit(name)
	}
	if !set {
		return -1
	}
	return value
}

// account is the state of one owner's limits.
type account struct {
	owner    Owner
	bucket   *bucket   // guarded by Quotas.mu; nil without that limit
	space    *Space    // likewise
	spaceAt  time.Time // guarded by Quotas.mu: when space was created
	warnedAt time.Time // guarded by Quotas.mu
	held     stopwatch
}

// Quotas holds the accounts of a node. It is safe for concurrent use.
type Quotas struct {
	node       *peer.Node
	host       Host
	generation atomic.Uint64
	early      chan struct{} // capacity 1; asks for a round
	asking     sync.WaitGroup

	mu        sync.Mutex // taken before the locks of accounts
	accounts  map[Owner]*account
	others    map[string]*other // the nodes that are up, by ID
	sampledAt time.Time
	lostAt    time.Time // when a node last went down
	movedAt   time.Time // see NoteMove
}

// New returns the quotas of a node. Publishers under a limit depend on Run.
func New(node *peer.Node, host Host) *Quotas {
	q := &Quotas{node: node, host: host, early: make(chan struct{}, 1), accounts: map[Owner]*account{}, others: map[string]*other{}}
	q.generation.Store(1)
	return q
}

// Follow notes that the definitions have changed.
func (q *Quotas) Follow(r *meta.Result) {
	q.generation.Add(1)
	if slices.ContainsFunc(r.Settings, isLimit) { // a round visits all virtual hosts
		q.hurry()
	}
}

func isLimit(s meta.Setting) bool { return s.Kind == "vhost-limit" || s.Kind == "user-limit" }

// NoteMove must be called before this node stops counting a queue that gets another leader. The virtual host then
// stays full, if it is, until that leader has had time to report the queue.
func (q *Quotas) NoteMove(vhost string) {
	if (Owner{Name: vhost}).limit(q.node.View(), meta.MaxStoredBytes) >= 0 {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.movedAt = time.Now()
	}
}

// Generation returns a number above 0 that changes when meters have to be renewed.
func (q *Quotas) Generation() uint64 { return q.generation.Load() }

// Meter returns a meter for a publisher, or nil if no quota applies to it. It replaces old, which may be nil.
func (q *Quotas) Meter(old *Meter, vhost, user string) *Meter {
	old.Settle()
	m := Meter{quotas: q, admitted: old != nil && old.admitted && !old.exempt}
	_, m.credits[0], _ = q.open(Owner{User: true, Name: user})
	m.vhost, m.credits[1], m.space = q.open(Owner{Name: vhost})
	if m.vhost == nil && m.credits[0].bucket == nil {
		return nil
	}
	for i := range m.credits {
		if old != nil && old.credits[i].bucket == m.credits[i].bucket {
			m.credits[i] = old.credits[i]
		}
	}
	return new(m)
}

// Space returns a virtual host's space, or nil if it has no size limit.
func (q *Quotas) Space(vhost string) *Space {
	_, _, s := q.open(Owner{Name: vhost})
	return s
}

// open returns an owner's account and the parts of it that have a limit, and creates what is missing.
func (q *Quotas) open(o Owner) (a *account, c credit, s *Space) {
	view := q.node.View()
	rate, size := o.limit(view, meta.MaxPublishRate), o.limit(view, meta.MaxStoredBytes)
	if rate < 0 && size < 0 {
		return nil, c, nil
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if a = q.accounts[o]; a == nil {
		a = &account{owner: o}
		q.accounts[o] = a
		q.listOthers(view)
		q.hurry()
	}
	if rate >= 0 {
		if a.bucket == nil {
			a.bucket = newBucket(rate, len(q.others)+1)
		}
		c = credit{owner: o, bucket: a.bucket}
	}
	if size >= 0 {
		if a.space == nil {
			a.space = &Space{hurry: q.hurry, measurement: measurement{limit: size, nodes: 1}}
			a.spaceAt = time.Now()
			q.hurry()
		}
		s = a.space
		s.expect(size)
	}
	return a, c, s
}

// Held returns for how long a virtual host's limits have held publishers on this node.
func (q *Quotas) Held(vhost string) time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	if a := q.accounts[Owner{Name: vhost}]; a != nil {
		return a.held.add(0)
	}
	return 0
}

// Rate returns the messages a second that an owner with a max-publish-rate publishes on this node.
func (q *Quotas) Rate(o Owner) int64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	a := q.accounts[o]
	if a == nil || a.bucket == nil {
		return 0
	}
	a.bucket.mu.Lock()
	defer a.bucket.mu.Unlock()
	return int64(math.Round(max(a.bucket.average, 0)))
}

// Throttled lists the owners whose publishers wait for their rate on this node.
func (q *Quotas) Throttled() (list []Owner) {
	for o, demand := range q.demands() {
		if math.IsInf(demand, 1) {
			list = append(list, o)
		}
	}
	return list
}
