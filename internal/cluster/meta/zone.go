package meta

// A zone is a group of nodes that may fail together. The nodes without a zone count as one more, so in
// a cluster without zones every choice is equally crowded, and placement is that of earlier releases.

// SetZone sets a node's zone. It moves no replica, and does nothing for an unknown node.
type SetZone struct{ ID, Zone string }

func (c SetZone) code(k *coder) Command {
	k.str(&c.ID)
	k.str(&c.Zone)
	return c
}

func (c SetZone) describe() Description {
	return Description{"node.set-zone", "", c.ID, "zone=" + c.Zone}
}

func (c SetZone) apply(t *txn) error {
	if old, known := t.next.Node(c.ID); known && old.Zone != c.Zone {
		n := *old
		n.Zone = c.Zone
		t.putNode(&n)
	}
	return nil
}

// UsesZones reports whether any node has a zone.
func (v *View) UsesZones() bool {
	_, found := v.findNode(func(n *Node) bool { return n.Zone != "" })
	return found
}

// refillZone moves replicas back from crowded zones after a zone has been down for so long that its
// replicas were replaced. It waits for the zone's last node, because the first would get them all.
func (t *txn) refillZone(zone string) {
	own := t.nodes(func(n *Node) bool { return n.Zone == zone && n.eligible() })
	if own&t.nodes(func(n *Node) bool { return n.Replaced }) != 0 {
		return
	}
	accepting := t.nodes((*Node).accepting)
	for _, p := range t.everyPlacement() {
		q, _ := t.next.QueueByID(p.Queue)
		for {
			m := t.bestMove(q, accepting, accepting&own)
			if m.zoneGain <= 0 {
				break
			}
			t.moveReplica(q, m)
		}
	}
}
