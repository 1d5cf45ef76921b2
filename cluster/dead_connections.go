package cluster

import (
	"maps"
	"time"
)

// deadAfter is how long the other host of a connection may acknowledge nothing: as long as keepAlive gives
// an idle one.
const deadAfter = 10 * time.Second

// endDeadConnections closes connections on which bytes get lost. Two nodes that do not hear each other may both
// reach the leader, so no fence ends them; keepAlive does not count while something is on its way, and TCP
// tries for a quarter of an hour. TCP_USER_TIMEOUT would also end a connection whose reader only holds back.
func (n *Node) endDeadConnections() {
	tick := time.NewTicker(deadAfter / 5)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-n.ctx.Done():
			return
		}
		for id, closed := range n.streams.traffic.closeDead() {
			n.log.Warn("nothing comes back from a node: connections to it are made anew", "node", n.name(id), "connections", closed)
		}
	}
}

// closeDead closes those connections, and counts them by the ID of the other node.
func (t *traffic) closeDead() map[string]int {
	t.mu.Lock()
	open := maps.Clone(t.open)
	t.mu.Unlock()
	closed := map[string]int{}
	for conn, k := range open {
		if c, tcp := conn.(*counted); tcp && k.with.ID != "" && unanswered(c.TCPConn) >= deadAfter {
			_ = c.SetLinger(0) // or the system would deliver old bytes when the line is back
			_ = c.Close()
			closed[k.with.ID]++
		}
	}
	return closed
}
