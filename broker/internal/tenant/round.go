package tenant

import (
	"log/slog"
	"time"

	"amqpd/broker/internal/peer"
	"amqpd/cluster/meta"
)

const (
	service = "quotas"

	roundInterval = 200 * time.Millisecond
	minPause      = 5 * time.Millisecond // between two rounds
	pauseFactor   = 10                   // the pause is at least this many times the length of a round, up to roundInterval
	askTimeout    = time.Second
	// failoverTime is how long after losing its leader a replicated queue may be counted nowhere.
	failoverTime = 2 * time.Second
	minDemand    = 0.01        // messages a second; less is not reported
	warnInterval = time.Minute // between two log records about one virtual host
)

// report is what a node tells the others.
type report struct {
	Stored  map[string]int64  // bytes by virtual host
	Demands map[Owner]float64 // messages a second
	Moving  bool              // it has given up a queue within failoverTime
}

// other is what this node knows of another. Guarded by Quotas.mu.
type other struct {
	report
	asking bool
	asked  bool // a request has ended, with or without an answer
}

// Serve registers the service that other nodes call.
func (q *Quotas) Serve() {
	peer.Answer(q.node, service, askTimeout, func(bool) report {
		r := report{Stored: q.host.StoredBytes(), Demands: q.demands()}
		q.mu.Lock()
		defer q.mu.Unlock()
		r.Moving = time.Since(q.movedAt) < failoverTime
		return r
	})
}

func (q *Quotas) demands() map[Owner]float64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	demands := map[Owner]float64{}
	for o, a := range q.accounts {
		if a.bucket == nil {
			continue
		}
		if d := a.bucket.lastDemand(); d >= minDemand {
			demands[o] = d
		}
	}
	return demands
}

// hurry brings the next round forward.
func (q *Quotas) hurry() {
	select {
	case q.early <- struct{}{}:
	default:
	}
}

// Run keeps the accounts current until the node stops.
func (q *Quotas) Run() {
	defer q.asking.Wait()
	var due <-chan time.Time
	for {
		select {
		case <-q.node.Context().Done():
			return
		case <-q.early:
		case <-due:
		}
		if q.askOthers() {
			began := time.Now()
			q.update(q.host.StoredBytes())
			due = time.After(roundInterval)
			q.node.Sleep(min(max(pauseFactor*time.Since(began), minPause), roundInterval))
		}
	}
}

// listOthers makes q.others the nodes that are up. REQUIRES mu.
func (q *Quotas) listOthers(view *meta.View) {
	for id := range q.others {
		if !peer.IsUp(view, id) {
			delete(q.others, id)
			q.lostAt = time.Now()
		}
	}
	for n := range view.Nodes() {
		if n.Alive && n.ID != q.node.ID() && q.others[n.ID] == nil && q.node.Enabled(peer.FeatureQuotas) {
			q.others[n.ID] = new(other)
		}
	}
}

// askOthers starts a request to each node that has none under way. It returns false if there is no account to ask for.
func (q *Quotas) askOthers() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.accounts) == 0 {
		clear(q.others)
		return false
	}
	q.listOthers(q.node.View())
	for id, o := range q.others {
		if !o.asking {
			o.asking = true
			q.asking.Go(func() { q.ask(id, o) })
		}
	}
	return true
}

func (q *Quotas) ask(id string, o *other) {
	r, err := peer.Ask[report](q.node, id, service, askTimeout, true)
	q.mu.Lock()
	defer q.mu.Unlock()
	if err == nil { // otherwise its last report holds until it is marked as down
		o.report = r
	}
	if !o.asked {
		q.hurry()
	}
	o.asking, o.asked = false, true
}

// update applies the current limits and reports to all accounts. stored is this node's share.
func (q *Quotas) update(stored map[string]int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	view, elapsed := q.node.View(), time.Since(q.sampledAt)
	samples := elapsed >= roundInterval
	if samples {
		q.sampledAt = time.Now()
	}
	for o, a := range q.accounts {
		if a.bucket != nil {
			if samples {
				a.bucket.sample(elapsed)
			}
			q.updateRate(a, o.limit(view, meta.MaxPublishRate))
		}
		if a.space != nil {
			q.updateSpace(a, stored[o.Name], o.limit(view, meta.MaxStoredBytes))
		}
		if a.bucket == nil && a.space == nil {
			delete(q.accounts, o)
		}
	}
}

// updateRate is update for a bucket. REQUIRES mu.
func (q *Quotas) updateRate(a *account, limit int64) {
	demands := make([]float64, 0, len(q.others))
	for _, o := range q.others {
		demands = append(demands, o.Demands[a.owner])
	}
	a.bucket.divide(limit, demands)
	if limit < 0 {
		a.bucket = nil
	}
}

// updateSpace is update for a space. REQUIRES mu.
func (q *Quotas) updateSpace(a *account, stored, limit int64) {
	nodes, mayBeLow := len(q.others)+1, min(time.Since(q.lostAt), time.Since(q.movedAt)) < failoverTime
	for _, o := range q.others {
		if !o.asked && limit >= 0 { // a node that has just started must not take a full virtual host for empty
			return
		}
		stored += o.Stored[a.owner.Name]
		mayBeLow = mayBeLow || o.Moving
	}
	a.reserve.follow(stored, limit, nodes, mayBeLow)
	filled := a.space.measured(stored, limit, nodes, mayBeLow)
	if filled && time.Since(a.warnedAt) >= warnInterval {
		a.warnedAt = time.Now()
		q.node.Log().Warn("a virtual host has reached max-stored-bytes: its publishers are blocked",
			slog.String("vhost", a.owner.Name), slog.Int64("bytes", stored), slog.Int64("limit", limit))
	}
	if limit < 0 {
		a.space = nil
	}
}
