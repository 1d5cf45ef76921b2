package meta

import "amqpd/internal/policy"

// LoseReplicas records that a node's replicas of some streams lack committed records. For those streams it
// has the effect of RegisterNode.Lost, but a node finds such a loss only after it has registered. Unknown
// nodes and streams are ignored.
type LoseReplicas struct {
	ID      string // the node's
	Streams []uint64
}

func (c LoseReplicas) code(k *coder) Command {
	k.str(&c.ID)
	listLength(k, &c.Streams)
	for i := range c.Streams {
		k.uint64(&c.Streams[i])
	}
	return c
}

func (c LoseReplicas) describe() Description { return Description{"node.lose-replicas", "", c.ID, ""} }

func (c LoseReplicas) apply(t *txn) error {
	n, known := t.next.Node(c.ID)
	for _, id := range c.Streams {
		p, placed := t.next.Placement(id)
		if q, _ := t.next.QueueByID(id); known && placed && q.Kind == policy.Stream.String() {
			t.change(p, func(p *Placement) bool { return t.onRegister(p, n, true, true) })
		}
	}
	return nil
}

// noteLoss records that the next leader of q may lack confirmed messages.
func (p *Placement) noteLoss(q *Queue) {
	if q.Kind == policy.Stream.String() {
		p.Jumps++
	}
}
