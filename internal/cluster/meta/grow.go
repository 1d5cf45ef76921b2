package meta

// Growth plans more replicas for a quorum queue: up to the given number, on nodes that can take them
// now. ok is false if it has enough, or if there is no such node.
func (v *View) Growth(q *Queue, replicas int) (c PlaceQueue, ok bool) {
	old, placed := v.Placement(q.ID)
	if !placed || old.Target.Len() >= replicas {
		return c, false
	}
	t := begin(v) // a scratch transaction, which is never published
	p := *old
	p.Copies = uint8(min(replicas, (old.Target | t.nodes((*Node).accepting)).Len()))
	if t.aim(&p, t.wanted(q, &p)); p.Target == old.Target || p.Target&old.Target != old.Target {
		return c, false
	}
	c = PlaceQueue{Vhost: q.Vhost, Name: q.Name, ID: q.ID}
	for number := range p.Target.All() {
		n, _ := v.NodeNumbered(number)
		c.Target = append(c.Target, n.Name)
	}
	return c, true
}
