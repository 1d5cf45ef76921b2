package broker

import (
	"context"

	"amqpd/amqp"
	"amqpd/exchange"
	"amqpd/internal/api"
	"amqpd/store"
)

// TryTransfer finds out what Transfer would do, with the code that chooses and routes the messages of a transfer. It takes no
// message away, and changes no counter. The errors are those of Transfer, except that a move or copy may lack its destination,
// in which case the messages are only counted. When ctx ends, the plan so far is returned with the number of unexamined messages.
func (a *Agent) TryTransfer(ctx context.Context, ask TransferRequest) (*api.TransferPlan, error) {
	var x *transfer
	err := a.withChannel(func(ch *channel) (err error) {
		x, err = a.newTransfer(ch, ask, true)
		return err
	})
	plan := new(api.TransferPlan)
	for err == nil {
		err = a.withChannel(func(ch *channel) error { return x.tryStep(ch, plan) })
		if x.at.from == 0 || x.hasReachedLimit(plan) {
			break
		}
		if ctx.Err() != nil {
			plan.Unexamined = max(1, x.view.Total-x.view.Examined)
			break
		}
	}
	if plan.Moving > 0 {
		plan.LastPosition = x.q.numbering().Position(x.lastCounted)
	}
	return plan, err
}

// onlyCounts reports whether x is the trial of a move or copy whose destination has not been chosen yet.
func (x *transfer) onlyCounts() bool {
	r := &x.request
	return x.trial && (r.Action == TransferMove || r.Action == TransferCopy) && r.ToQueue == nil && r.ToExchange == nil
}

func (x *transfer) hasReachedLimit(plan *api.TransferPlan) bool {
	return x.request.Limit > 0 && plan.Moving >= x.request.Limit
}

// reads reports whether the transfer needs the stored message of an entry. The trial of a plain move gets by with the queue's
// index, so that a large backlog is not read from disk twice. It does read a message that expires, because only the message
// tells whether that is due to its own TTL.
func (x *transfer) reads(e *peeked) bool {
	switch {
	case !x.trial || !x.match.indexOnly:
		return true
	case x.request.ToQueue != nil:
		to := x.agent.vhost.queue(*x.request.ToQueue)
		return e.Expiry != 0 || e.state != ReadyState || to == nil || to.prepared
	}
	return !x.onlyCounts()
}

// tryStep adds the next entries of the source to a plan.
func (x *transfer) tryStep(ch *channel, plan *api.TransferPlan) error {
	if err := x.recheck(ch); err != nil {
		return err
	}
	t := ch.c.batch
	x.q.mu.Lock()
	x.headers = x.q.headers
	x.q.mu.Unlock()
	list := x.q.peek(&x.at, peekMax)
	t.reader.Expect(store.Messages(list, func(e *peeked) (store.Pos, uint32) {
		if !x.reads(e) {
			return 0, 0
		}
		return x.match.toRead(e)
	}))
	defer t.reader.Done()
	for i := 0; i < len(list) && !x.hasReachedLimit(plan); i++ {
		x.bytes = x.bytes[:0]
		x.view.Examined++
		p, chosen := x.examine(t, &list[i])
		switch {
		case !chosen:
		case p.state == UnackedState:
			x.stays(&p)
		default:
			x.tryPick(ch, &p, plan)
		}
	}
	for i := range list {
		t.b.store.Release(list[i].Pos)
	}
	return nil
}

// tryPick adds a ready message that matches the filter to a plan.
func (x *transfer) tryPick(ch *channel, p *pick, plan *api.TransferPlan) {
	var queues []*queueRef
	m := batchMessage{ttl: -1}
	switch {
	case p.undecided: // it has its error
	case x.isBehindGroup(p):
		p.err = errBehindGroup
	case p.err != nil || x.onlyCounts() || x.request.Action == TransferDelete:
	case p.payload == nil: // see reads
		plan.Load(*x.request.ToQueue).Add(int64(p.Size), false, true)
	default:
		queues, p.err = x.destinations(ch, p, &m)
	}
	if p.err != nil {
		if plan.Failing == 0 {
			plan.Reason = p.err.Error()
		}
		plan.Failing++
		x.stays(p)
		x.noteFailure(p)
		plan.GivesUp = plan.GivesUp || x.failedInRow >= transferFailures
		return
	}
	plan.Moving++
	x.lastCounted = p.Seq
	x.failedInRow = 0
	for _, q := range queues {
		load := plan.Load(q.name)
		load.Add(int64(p.Size), m.ttl >= 0, p.Expiry == 0)
		for _, hold := range ch.c.batch.routed.Holds {
			if d := ch.c.vhost.delayedExchange(hold.Exchange); d != nil && d.queue() == q {
				load.DelayedExchange = hold.Exchange
			}
		}
	}
}

// tryRoute is routeBy for a message that is not really published, so no subscriber or history of an exchange learns of it.
func (t *batch) tryRoute(v *vhost, name string, m *batchMessage, senderKeys bool) ([]*queueRef, error) {
	if err := t.prepareRouting(m, senderKeys); err != nil {
		return nil, err
	}
	t.routing.ContentHeader, t.routing.Now = m.header, t.now
	if err := v.router.Route(name, &t.routing, &t.routed); err != nil {
		return nil, exchange.NoExchange(amqp.MethodBasicPublish, name, v.name)
	}
	return v.routedQueues(t), nil
}
