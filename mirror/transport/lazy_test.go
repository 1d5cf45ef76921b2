package transport

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/cluster/meta"
	"amqpd/mirror"
	"amqpd/queue"
	"amqpd/store"
)

func TestSettlementsAreSyncedOnDemand(t *testing.T) {
	commit := func(n *node) {
		n.Leader(theQueue, func(now int64, l *mirror.Leader, _ *mirror.Effects) { l.AwaitChanges(now, n) })
		n.senders[2].Hurry()
	}
	for name, c := range map[string]struct {
		demand  func(leader *node)
		answers int
	}{
		"commit":  {commit, 1},
		"publish": {func(n *node) { n.publish([][]byte{{2}}) }, 1},
		"time":    {func(*node) { time.Sleep(time.Second / 4) }, 0},
		"handover": {func(n *node) {
			n.Leader(theQueue, func(now int64, l *mirror.Leader, fx *mirror.Effects) { l.Move(now, 2, fx) })
		}, 0},
	} {
		for _, delay := range []time.Duration{0, 5 * settleDelay} {
			synctest.Test(t, func(t *testing.T) {
				leader, follower := newNode(t, 1), newNode(t, 2)
				p := &meta.Placement{Queue: theQueue, Version: 1, Epoch: 1, Leader: 1, InSync: meta.Nodes(1, 2), Target: meta.Nodes(1, 2), Min: 2}
				leader.lead(p)
				here, there := net.Pipe()
				defer connectOver(here, there, leader, follower, p)()
				leader.publish([][]byte{{1}})
				<-leader.done
				leader.Leader(theQueue, func(now int64, l *mirror.Leader, fx *mirror.Effects) { l.Get(now, fx) })
				time.Sleep(time.Second)

				log, before := follower.store, follower.store.End()
				leader.Leader(theQueue, func(now int64, _ *mirror.Leader, _ *mirror.Effects) {
					d, _ := leader.core.Get(now, false, &leader.fx)
					leader.core.Settle(now, nil, []store.Range{{From: d.Seq, To: d.Seq}}, queue.Ack, &leader.fx)
				})
				time.Sleep(delay)
				if delay > 0 && (log.End() == before || log.Durable() > before) {
					t.Errorf("%s: the settlement after %d is logged up to %d, and synced up to %d", name, before, log.End(), log.Durable())
				}
				c.demand(leader)
				synctest.Wait()
				if log.Durable() <= before || len(leader.done) != c.answers {
					t.Errorf("%s after %v: synced from %d to %d, with %d answers", name, delay, before, log.Durable(), len(leader.done))
				}
			})
		}
	}
}
