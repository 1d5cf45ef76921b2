package tenant

import (
	"log/slog"
	"time"

	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster/meta"
)

const (
	service = "quotas"

	roundInterval = 200 * time.Millisecond
	minPause      = 5 * time.Millisecond // between two rounds
	pauseFactor   = 10                   // the pause is at least this many times the length of a round, up to roundInterval
	askTimeout    = time.Second
	// failoverTime is how long after losing its leader a replicated queue may be counted nowhere.
	failoverTime = 2 * time.Second
	// countingWait is how long the first publishers wait for the size of every queue, which may take minutes to read.
	countingWait = 2 * time.Second
	minDemand    = 0.01        // messages a second; less is not reported
	warnInterval = time.Minute // between two log records about one virtual host
)

// report is what a node tells the others.
type report struct {
	Stored  map[string]int64  // bytes by virtual host
	Usage   map[string]Usage  // by virtual host; empty from a node of release 0.4
	Demands map[Owner]float64 // messages a second
	Moving  bool              // it has given up a queue within failoverTime
}

// other is what this node knows of another. Guarded by Quotas.mu.
type other struct {
	report
	asking  bool
	asked   bool    // a request has ended, with or without an answer
	covered charges // at the start of that request; nil without an answer
}

// Serve registers the service that other nodes call.
func (q *Quotas) Serve() {
	peer.Answer(q.node, service, askTimeout, func(bool) report {
		r := q.measure()
		r.Demands = q.demands()
		q.mu.Lock()
		defer q.mu.Unlock()
		r.Moving = time.Since(q.movedAt) < failoverTime
		return r
	})
}

// measure returns this node's figures. Sizes come last, so that they include what the survey has found counted.
func (q *Quotas) measure() report {
	usage := q.survey()
	return report{Usage: usage, Stored: q.host.StoredBytes()}
}

func (q *Quotas) survey() map[string]Usage {
	usage := map[string]Usage{}
	for v := range q.node.View().Vhosts() {
		if limit, set := v.Limit(meta.MaxStoredBytes); set && limit >= 0 {
			usage[v.Name] = q.host.Survey(v.Name, limit/backlogShare)
		}
	}
	return usage
}

// charges holds the values of Space.charged at one time.
type charges map[*Space]int64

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
	due := time.After(0)
	for {
		select {
		case <-q.node.Context().Done():
			return
		case <-q.early:
		case <-due:
		}
		covered := q.askOthers()
		if covered != nil {
			began := time.Now()
			q.update(q.measure(), covered)
			due = time.After(roundInterval)
			q.node.Sleep(min(max(pauseFactor*time.Since(began), minPause), roundInterval))
		} else if len(q.survey()) > 0 { // which counts the queues that the node has taken over, for the operator to see
			due = time.After(roundInterval)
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
		if n.Alive && n.ID != q.node.ID() && q.others[n.ID] == nil && !q.node.Single() {
			q.others[n.ID] = new(other)
		}
	}
}

// askOthers starts a request to each node that has none under way. It returns nil if there is no account to ask for.
func (q *Quotas) askOthers() charges {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.accounts) == 0 {
		clear(q.others)
		return nil
	}
	covered := charges{}
	for _, a := range q.accounts {
		if a.space != nil {
			covered[a.space] = a.space.charged.Load()
		}
	}
	q.listOthers(q.node.View())
	for id, o := range q.others {
		if !o.asking {
			o.asking = true
			q.asking.Go(func() { q.ask(id, o, covered) })
		}
	}
	return covered
}

func (q *Quotas) ask(id string, o *other, covered charges) {
	r, err := peer.Ask[report](q.node, id, service, askTimeout, true)
	q.mu.Lock()
	defer q.mu.Unlock()
	if err == nil { // otherwise its last report holds until it is marked as down
		o.report, o.covered = r, covered
	} else {
		o.Usage, o.covered = nil, nil // nobody waits for a silent node
	}
	if !o.asked {
		q.hurry()
	}
	o.asking, o.asked = false, true
}

// update applies the current limits and reports to all accounts.
func (q *Quotas) update(own report, covered charges) {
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
			q.updateSpace(a, own, covered[a.space], o.limit(view, meta.MaxStoredBytes))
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
func (q *Quotas) updateSpace(a *account, own report, covered, limit int64) {
	m := measurement{limit: limit, covered: covered, nodes: int64(len(q.others) + 1), backlogs: map[string]bool{}}
	complete, mayBeLow := true, min(time.Since(q.lostAt), time.Since(q.movedAt)) < failoverTime
	add := func(r *report) {
		usage := r.Usage[a.owner.Name]
		m.stored += r.Stored[a.owner.Name]
		for _, name := range usage.Backlogs {
			m.backlogs[name] = true
		}
		m.counting, mayBeLow = m.counting || usage.Counting, mayBeLow || r.Moving
	}
	add(&own)
	for _, o := range q.others {
		add(&o.report)
		complete = complete && o.asked
		if o.covered != nil {
			m.covered = min(m.covered, o.covered[a.space])
		}
	}
	// A node that has just started must not take a full virtual host for empty, so a long count gets it only one small
	// allowance. It gets none in a full one, whose reserve would begin too low.
	advances := time.Since(a.spaceAt) >= countingWait && !m.full() && !a.space.isCurrent()
	if limit >= 0 && (!complete || m.counting && !advances) {
		return
	}
	filled, again := a.space.measured(m, mayBeLow)
	if again {
		q.hurry()
	}
	if filled && time.Since(a.warnedAt) >= warnInterval {
		a.warnedAt = time.Now()
		q.node.Log().Warn("a virtual host has reached max-stored-bytes: its publishers are blocked",
			slog.String("vhost", a.owner.Name), slog.Int64("bytes", m.stored), slog.Int64("limit", limit))
	}
	if limit < 0 {
		a.space = nil
	}
}
