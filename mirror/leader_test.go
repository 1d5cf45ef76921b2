package mirror

import (
	"testing"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/queue"
	"amqpd/store"
)

// requeuing is a quorum queue whose mirror has acknowledged everything.
type requeuing struct {
	*Leader
	done queue.Effects
}

func newRequeuing() *requeuing {
	core, both := queue.New(1, true, policy.NewSettings(policy.Quorum)), meta.Nodes(1, 2)
	r := &requeuing{Leader: Lead(core, 1, &meta.Placement{Epoch: 1, Leader: 1, InSync: both, Target: both, Min: 2}, 0)}
	r.Join(0, 2, 1, &Want{Epoch: 1, Join: 1}, &Effects{})
	r.publish()
	r.performed()
	r.announce(0, r.core.NextSeq()+horizonStep, &Effects{})
	for r.Behind(2) {
		at, _ := r.Part(nil, 2, 512, 1<<20, &Part{})
		r.Synced(0, 2, 1, at, &Effects{})
	}
	r.Apply(0, &r.done)
	return r
}

func (r *requeuing) publish() { r.core.Publish(0, queue.Message{Pos: 1, TTL: -1, Size: 1}, &r.done) }

func (r *requeuing) requeue() {
	d, _ := r.core.Get(0, false, &r.done)
	r.core.Settle(0, nil, []store.Range{{From: d.Seq, To: d.Seq}}, queue.Requeue, &r.done)
}

func (r *requeuing) await() { r.AwaitPublished(0, "a confirm") }

func (r *requeuing) performed() (fx Effects) {
	r.Performed(0, &r.done, &fx)
	r.done.Reset()
	return fx
}

// A consumer that requeues in a loop must not make the mirrors sync each time.
func TestRequeue_IsUrgentOnlyIfAwaited(t *testing.T) {
	type operation []func(*requeuing)
	requeue, publish, await := (*requeuing).requeue, (*requeuing).publish, (*requeuing).await
	for name, c := range map[string]struct {
		operations []operation
		urgent     bool
	}{
		"alone":            {[]operation{{requeue}}, false},
		"twice":            {[]operation{{requeue}, {requeue}}, false},
		"with a publish":   {[]operation{{requeue, publish}}, true},
		"before a publish": {[]operation{{requeue}, {publish}}, true},
		"before a wait":    {[]operation{{requeue}, {await}}, true},
	} {
		r, all := newRequeuing(), Effects{}
		for _, steps := range c.operations {
			for _, step := range steps {
				step(r)
			}
			fx := r.performed()
			all.Wake |= fx.Wake
			all.Urgent |= fx.Urgent
		}
		if !all.Wake.Has(2) || all.Urgent.Has(2) != c.urgent {
			t.Errorf("%s: wake %v, urgent %v", name, all.Wake, all.Urgent)
		}
		var p Part
		r.Part(nil, 2, 512, 1<<20, &p)
		if len(p.Entries) != r.core.Ready() || p.Gone.Empty() {
			t.Errorf("%s: the mirror does not get the new entry with the settlement of the old one: %+v", name, p)
		}
	}
}
