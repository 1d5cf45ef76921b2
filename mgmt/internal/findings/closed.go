package findings

import "amqpd/internal/closure"

// ofClosure reports a cluster that is closed to clients.
func ofClosure(s *Snapshot) []Finding {
	state := closure.Parse(s.Definitions.ClosedRecord())
	if !state.Closed {
		return nil
	}
	return []Finding{*kindClosed.found(Critical, "The cluster is closed to clients "+state.Origin(),
		"It refuses all connections, and its shovels and federation links are paused. "+
			"Run “amqpd standby reopen” to open it, unless another site has taken over its messages.")}
}
