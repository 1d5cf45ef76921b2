package peer

import (
	"sync"
	"time"

	"amqpd/internal/plumbing/tick"
)

// During a disruption, clients may be trying in vain to use what this node serves: it has no majority, another node is silent,
// this process is frozen, or the cluster is closed. Nothing counts as unused in that time.

const (
	// disruptionInterval is the time between two checks. After frozenAfter without one, the process has been frozen.
	disruptionInterval = time.Second
	frozenAfter        = 3 * disruptionInterval
)

type disruption struct {
	mu      sync.Mutex
	checked time.Time // guarded by mu
	ongoing bool      // guarded by mu: at that time
	last    time.Time // guarded by mu
}

// WatchDisruptions keeps LastDisruption current until the node stops.
func (n *Node) WatchDisruptions() {
	for ; n.ending.Err() == nil; n.Sleep(tick.Until(disruptionInterval)) {
		n.LastDisruption()
	}
}

// LastDisruption returns when the last disruption ended. That is now during one, and the zero time if there was none.
func (n *Node) LastDisruption() time.Time {
	ongoing := n.AnyNodeSilent() || n.View().Closed() || len(n.View().RestoreHolds()) > 0
	d := &n.disruption
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	frozen := !d.checked.IsZero() && now.Sub(d.checked) > frozenAfter
	if ongoing || d.ongoing || frozen {
		d.last = now
	}
	d.checked, d.ongoing = now, ongoing
	return d.last
}
