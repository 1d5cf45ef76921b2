package world

import (
	"strings"
	"time"
)

// noteLaggingTimers widens the allowed error of timers if a node logs that its timers stay behind those of the others.
//
// A node that starts with a wrong wall clock cannot tell its downtime. It steps its timers forward only if two running nodes
// confirm the time, because one node alone may have restarted with a wrong clock too. The simulator counts those nodes itself,
// so that a broker cannot excuse early messages merely by logging a warning.
func (n *node) noteLaggingTimers(line string) {
	if !strings.Contains(line, "timers stay behind those of other nodes") {
		return
	}
	witnesses := 0
	for _, other := range n.w.nodes {
		if other != n && other.server != nil && other.keptDown == 0 { // a node that is stopping no longer answers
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
