package world

import (
	"strings"
	"time"
)

// noteLaggingTimers widens the allowed error of timers if a node logs that its timers stay behind those of the others.
//
// A node that starts with a wrong wall clock cannot tell its downtime. It steps its timers forward only if two running nodes
// confirm the time, or one that has run throughout, because a node that has restarted may have a wrong clock too. The simulator
// looks for those nodes itself, so that a broker that has witnesses cannot excuse early messages by logging a warning.
func (n *node) noteLaggingTimers(line string) {
	if !strings.Contains(line, "timers stay behind those of other nodes") {
		return
	}
	witnesses := 0
	for _, other := range n.w.nodes {
		switch {
		case other == n || other.server == nil || other.keptDown > 0: // a node that is stopping no longer answers
		case other.ready <= n.startedBefore: // it has run since before the oldest time that n can have recorded
			return
		default:
			witnesses++
		}
	}
	if witnesses >= 2 {
		return
	}
	_, text, _ := strings.Cut(line, "behind=")
	behind, err := time.ParseDuration(text)
	if err != nil {
		n.w.violate("a node says how far its timers lag", "%v: %s", n, line)
	}
	n.w.clockError = max(n.w.clockError, behind+clockTolerance)
}
