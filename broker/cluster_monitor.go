package broker

import (
	"log/slog"
	"time"

	"amqpd/amqp"
	"amqpd/cluster/meta"
	"amqpd/mirror"
)

const (
	// upkeepEvery is how often a node looks for what the cluster needs.
	upkeepEvery = time.Second
	// giveEvery is how often a node that is drained looks for who could lead what it still has.
	giveEvery = 5 * time.Second
	// replaceAfter is how long a node is away until queues that want so many copies get one
	// elsewhere.
	replaceAfter = time.Minute
	// promoteAfter is how long a queue waits for a node that has everything, if its policy
	// has a copy take over then that lacks something.
	promoteAfter = 10 * time.Second
	// copiesPatience is how long a node may take to say how much it has.
	copiesPatience = 3 * time.Second
)

// serviceCopies is what nodes ask each other on how much they have of queues.
const serviceCopies = "copies"

// upkeep does what the cluster needs and no client asks for. Each node gives away leads
// while it is drained, and looks who answers while it is cut off. The one that leads the cluster
// also looks after nodes that stay away.
type upkeep struct {
	b       *Broker
	gave    time.Time            // when leads were given away last
	waiting map[uint64]time.Time // since when queues have no leader, as far as this node has seen
}

// run is a goroutine until the broker stops.
func (u *upkeep) run() {
	tick := time.NewTicker(upkeepEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-u.b.done:
			return
		}
		if u.b.cutOff() {
			u.b.relays.leaveSilent(u.b)
		}
		if n, known := u.b.state.View().Node(u.b.id); known && n.Draining && time.Since(u.gave) >= giveEvery {
			u.b.SpreadLeads()
			u.gave = time.Now()
		}
		if u.b.cluster.Status().Leader != u.b.id {
			u.waiting = nil
			continue
		}
		u.replaceNodes()
		u.promote()
		u.placeQueues()
	}
}

// placeQueues has placements follow policies where nobody else sees to it.
func (u *upkeep) placeQueues() {
	u.b.mu.Lock()
	defer u.b.mu.Unlock()
	for _, v := range u.b.vhosts {
		if v.placementsDue.Load() {
			u.b.policyWork.add(func(*batch) { v.placeQueues() })
		}
	}
}

// replaceNodes has others take the place of nodes that have been away for long.
func (u *upkeep) replaceNodes() {
	for _, m := range u.b.cluster.Members() {
		n, known := u.b.state.View().Node(m.ID)
		if m.Present || !known || n.Alive || n.Replaced || time.Since(m.Since) < replaceAfter {
			continue
		}
		u.b.log.Info("a node stays away: queues that want so many copies get one elsewhere", slog.String("node", n.Name))
		u.do(meta.ReplaceNode{ID: m.ID})
	}
}

func (u *upkeep) do(c meta.Command) {
	if err := u.b.Apply(c); err != nil {
		u.b.log.Warn("the cluster does not decide what is due", slog.String("what", meta.Describe(c).Action), slog.Any("error", err))
	}
}

// promote has copies take over that lack something, where the policy wants that.
func (u *upkeep) promote() {
	view, now := u.b.state.View(), time.Now()
	if view.Waiting() == 0 {
		u.waiting = nil
		return
	}
	before := u.waiting
	u.waiting = map[uint64]time.Time{}
	var due []*meta.Placement
	for p := range view.Placements() {
		if p.Leader != 0 {
			continue
		}
		since, known := before[p.Queue]
		if !known {
			since = now
		}
		u.waiting[p.Queue] = since
		if now.Sub(since) >= promoteAfter && u.mayLose(view, p) {
			due = append(due, p)
		}
	}
	if len(due) == 0 {
		return
	}
	best := u.longest(view, due)
	for _, p := range due {
		to, some := best[p.Queue]
		q, there := view.QueueByID(p.Queue)
		if !some || !there {
			continue
		}
		u.b.log.Warn("a copy that lacks messages takes over, as the queue's policy wants: what it does not have is lost",
			slog.String("vhost", q.Vhost), slog.String("queue", q.Name), slog.String("node", to))
		u.do(meta.ForceLead{Vhost: q.Vhost, Name: q.Name, ID: q.ID, To: to})
	}
}

// mayLose tells whether the policy of a queue has a copy lead that lacks something.
func (u *upkeep) mayLose(view *meta.View, p *meta.Placement) bool {
	r := u.b.queueByID(p.Queue)
	if r == nil {
		return false
	}
	s, _ := r.settings()
	for number := range p.InSync.All() {
		if n, there := view.NodeNumbered(number); there && n.Draining {
			return s.HAPromoteOnShutdown == "always"
		}
	}
	return s.HAPromoteOnFailure == "always"
}

// longest finds for each queue the living node whose copy goes furthest, by name.
func (u *upkeep) longest(view *meta.View, queues []*meta.Placement) map[uint64]string {
	best, ends := map[uint64]string{}, map[uint64]uint64{}
	for n := range view.Nodes() {
		if !n.Alive || n.Witness {
			continue
		}
		var ids []uint64
		for _, p := range queues {
			if p.Target.Has(n.Number) {
				ids = append(ids, p.Queue)
			}
		}
		if len(ids) == 0 {
			continue
		}
		has, err := u.b.askCopies(n.ID, ids)
		if err != nil {
			u.b.log.Warn("a node does not say how much it has of queues", slog.String("node", n.Name), slog.Any("error", err))
		}
		for queue, end := range has {
			if end > ends[queue] {
				best[queue], ends[queue] = n.Name, end
			}
		}
	}
	return best
}

// askCopies asks a node how far its copies of some queues go.
func (b *Broker) askCopies(node string, queues []uint64) (ends map[uint64]uint64, err error) {
	if node == b.id {
		return b.mirrors.ends(queues), nil
	}
	return ask[map[uint64]uint64](b, node, serviceCopies, copiesPatience, queues)
}

// ends tells how far the copies of queues go that are here: above all numbers that they ever had.
func (m *mirrors) ends(queues []uint64) map[uint64]uint64 {
	ends := map[uint64]uint64{}
	for _, id := range queues {
		m.Copy(id, func(c *mirror.Copy) { ends[id] = c.Core.NextSeq() })
	}
	return ends
}

// Operators, and a node that is drained, have other nodes lead queues. Placements say who does.

// SpreadLeads has other nodes lead queues that are here, as far as that makes all lead about as
// many; all that another one can lead while this node is drained.
func (b *Broker) SpreadLeads() {
	view := b.state.View()
	self, known := view.Node(b.id)
	if !known {
		return
	}
	for id, to := range view.LeadMoves() {
		if p, placed := view.Placement(id); placed && p.Leader == self.Number {
			b.moveLead(id, to)
		}
	}
}

// moveLead has the queue answer all that it was told, and another node lead it then.
func (b *Broker) moveLead(id uint64, to uint8) {
	b.mirrors.Leader(id, func(now int64, l *mirror.Leader, fx *mirror.Effects) {
		if !l.Closed() {
			l.Move(now, to, fx)
		}
	})
}

// MoveLead has another node lead a queue that is here. That one must be there and have all
// messages; meta.ForceLead is for others. The error is an *amqp.Error.
func (b *Broker) MoveLead(who Actor, queue *meta.Queue, node string) error {
	view := b.state.View()
	p, placed := view.Placement(queue.ID)
	n, there := view.NodeNamed(node)
	switch {
	case !placed || !there:
		return amqp.NotFound(0, "no node '%s'", node)
	case !n.Alive || !p.InSync.Has(n.Number):
		return amqp.PreconditionFailed(0, "node '%s' is away, or lacks messages of queue '%s' in vhost '%s'", node, queue.Name, queue.Vhost)
	case p.Leader != n.Number:
		b.moveLead(queue.ID, n.Number)
		b.Audit(AuditEvent{Actor: who, Action: "queue.move-lead", Vhost: queue.Vhost, Object: queue.Name, Detail: "to=" + node})
	}
	return nil
}
