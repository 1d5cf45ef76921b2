package meta

// MovesOff plans how to move the queues without replicas off a node, each to the node with the fewest
// replicas. It returns a PlaceQueue for each. Exclusive queues and those whose policy names the node
// cannot move.
func (v *View) MovesOff(id string) (moves []Command) {
	n, known := v.Node(id)
	if !known {
		return nil
	}
	t, own := begin(v), Nodes(n.Number)
	takes := t.nodes((*Node).accepting) &^ own
	for p := range v.Placements() {
		q, _ := v.QueueByID(p.Queue)
		if want := t.wanted(q, p); p.Target != own || want.pinned || want.named != 0 {
			continue
		}
		to, some := v.NodeNumbered(t.best(takes, func(m *member) rank { return rank{m.replicas} }))
		if !some {
			return nil
		}
		move := PlaceQueue{Vhost: q.Vhost, Name: q.Name, ID: q.ID, Target: []string{to.Name}}
		if move.apply(t) == nil {
			moves = append(moves, move)
		}
	}
	return moves
}
