package meta

// SyncQueue overrides the policy on whether a queue's currently out-of-sync replicas should catch up.
// The override survives leader changes. It lasts until the replicas are in sync or no longer wanted,
// until the next SyncQueue, or until the queue's policy changes. It fails with ErrNotFound if the
// queue is missing.
type SyncQueue struct {
	Vhost, Name string
	ID          uint64 // the queue's ID; 0 matches any queue with the name
	Cancel      bool   // stop syncing instead of starting
	Found       Found  // the queue's policies
}

func (c SyncQueue) code(k *coder) Command {
	k.str(&c.Vhost)
	k.str(&c.Name)
	k.uint64(&c.ID)
	k.boolean(&c.Cancel)
	c.Found.code(k)
	return c
}

func (c SyncQueue) apply(t *txn) error {
	v, q, err := t.queue(c.Vhost, c.Name, c.ID)
	if err != nil {
		return err
	}
	if p, placed := t.next.Placement(q.ID); placed {
		t.change(p, func(p *Placement) bool {
			if p.CatchUp, p.StayBehind = p.Target&^p.InSync, 0; c.Cancel {
				p.CatchUp, p.StayBehind = 0, p.CatchUp
			}
			p.Ordered = queuePolicies(v.named(c.Found))
			return true
		})
	}
	return nil
}

// pruneOverrides drops the replicas to which the last SyncQueue no longer applies.
func (p *Placement) pruneOverrides() {
	left := p.Target &^ p.InSync
	p.CatchUp &= left
	if p.StayBehind &= left; !p.overridden() {
		p.Ordered = 0
	}
}

// overridden reports whether the last SyncQueue still applies to a replica.
func (p *Placement) overridden() bool { return p.CatchUp|p.StayBehind != 0 }

// queuePolicies returns a checksum of a queue's policies, either of which may be nil.
func queuePolicies(ordinary, operator *Policy) (sum uint64) {
	if ordinary != nil {
		sum += policySum(ordinary, false)
	}
	if operator != nil {
		sum += policySum(operator, true)
	}
	return sum
}

// follows reports whether the placement reflects the given policies.
func (p *Placement) follows(q *Queue, ordinary, operator *Policy) bool {
	s := q.settings(ordinary, operator)
	return p.Wish == p.wishFor(&s) && (!p.overridden() || p.Ordered == queuePolicies(ordinary, operator))
}
