package meta

import "amqpd/internal/policy"

// Try returns the view that would result from applying c, or the error with which c would be refused.
func (v *View) Try(c Command) (*View, error) {
	t := begin(v)
	if err := c.apply(t); err != nil {
		return nil, err
	}
	return t.end(), nil
}

// Forecast predicts how many replicas the queues of one view get under other policies. It is not safe for concurrent use.
type Forecast struct {
	t *txn // a scratch transaction, which is never published
}

// Forecast returns a Forecast for the view's nodes and placements.
func (v *View) Forecast() Forecast { return Forecast{begin(v)} }

// Replicas returns the number of replicas, including the leader, that AimQueues gives a queue with these policies. Either
// policy may be nil. On a standalone node the result is 1.
func (f Forecast) Replicas(q *Queue, ordinary, operator *policy.Policy) int {
	old, placed := f.t.next.Placement(q.ID)
	if !placed {
		return 1
	}
	p, s := *old, q.settings(ordinary, operator)
	p.Wish = p.wishFor(&s)
	if p.Wish != old.Wish {
		f.t.aim(&p, f.t.wanted(q, &p))
	}
	return p.Target.Len()
}
