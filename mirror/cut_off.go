package mirror

import "amqpd/internal/cluster/meta"

// The controller replaces only a leader that it has lost contact with. One that reaches the controller, but too few
// of its mirrors, would confirm nothing for as long as that lasts. So it hands over to one of them.

// cutOffAfter is how long that must last. It is longer than the controller takes to find that a node is down.
const cutOffAfter = 5000

// leaveCutOff starts that handover if it is due, and reports whether it has.
func (l *Leader) leaveCutOff(now int64, fx *Effects) bool {
	p := &l.placement
	if len(l.followers)+1 >= int(p.Min) {
		l.cutOffSince = 0
		return false
	}
	up, linked := l.speeds().reach()
	others := (p.InSync | p.Target) & up &^ meta.Nodes(l.self)
	if others.Len() < int(p.Min) { // no other leader could confirm either
		l.cutOffSince = 0
		return false
	}
	if l.cutOffSince == 0 {
		l.cutOffSince = now
	}
	if now-l.cutOffSince >= cutOffAfter {
		l.cutOffSince = now
		// A mirror that is connected and does not follow, as with a full disk, would be no better leader.
		for node := range (others & p.InSync &^ linked).All() {
			l.moving, l.since = node, now
			l.proposeMove(now, fx) // the waiters cannot be answered first
			return true
		}
	}
	l.recheck(l.cutOffSince + cutOffAfter)
	return false
}
