package cluster

import (
	"maps"
	"time"

	"amqpd/internal/plumbing/tick"
)

// deadAfter is how long the remote host may leave data unacknowledged. It matches the time that
// keepAlive allows an idle connection.
const deadAfter = 10 * time.Second

// endDeadConnections closes connections whose packets are being lost. Two nodes that cannot reach each
// other may both still reach the leader, so neither is fenced. TCP keepalive does not apply while data
// is in flight, and TCP retransmits for about 15 minutes. TCP_USER_TIMEOUT is unsuitable because it
// also closes a connection whose reader is only applying back pressure.
func (n *Node) endDeadConnections() {
	for {
		select {
		case <-tick.Next(deadAfter / 5):
		case <-n.ctx.Done():
			return
		}
		n.closeDead(func(k connInfo, silence time.Duration) bool { return k.with.ID != "" && silence >= deadAfter })
	}
}

// DropStalled closes those connections of [Node.Handle] and [Node.Dial] to a node on which TCP is retransmitting in vain,
// and discards the bytes that have not arrived. It is for a caller that has sent a request which must not arrive any more.
// It works only on Linux.
func (n *Node) DropStalled(id string) {
	n.closeDead(func(k connInfo, silence time.Duration) bool { return k.with.ID == id && k.forCaller && silence > 0 })
}

// deadRule reports whether a connection is dead, given the result of unanswered.
type deadRule func(k connInfo, silence time.Duration) bool

func (n *Node) closeDead(dead deadRule) {
	for id, closed := range n.streams.traffic.closeDead(dead) {
		n.log.Warn("a node is not acknowledging data; reconnecting", "node", n.name(id), "connections", closed)
	}
}

// closeDead closes the dead connections and returns their number by peer ID.
func (t *traffic) closeDead(dead deadRule) map[string]int {
	t.mu.Lock()
	open := maps.Clone(t.open)
	t.mu.Unlock()
	closed := map[string]int{}
	for conn, k := range open {
		if c, tcp := conn.(*counted); tcp && dead(k, unanswered(c.TCPConn)) {
			_ = c.SetLinger(0) // otherwise the kernel would deliver stale bytes when the link recovers
			_ = c.Close()
			closed[k.with.ID]++
		}
	}
	return closed
}
