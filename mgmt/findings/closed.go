package findings

import (
	"slices"

	"amqpd/internal/api"
)

// ofClosure reports a cluster that is closed to clients.
func ofClosure(s *Snapshot) []Finding {
	state := api.ParseClosure(s.Definitions.ClosedRecord())
	if !state.Closed {
		return nil
	}
	return []Finding{*kindClosed.found(Critical, "The cluster is closed to clients "+state.Origin(),
		"It refuses all connections, and its shovels and federation links are paused. "+
			"Run “amqpd standby reopen” to open it, unless another site has taken over its messages.")}
}

// ofHolds reports the virtual hosts and queues that a restore is holding. A restore that runs ends the finding by itself.
func ofHolds(s *Snapshot) []Finding {
	var held []string
	for _, h := range s.Definitions.RestoreHolds() {
		held = append(held, h.String())
	}
	if held == nil || s.Definitions.Closed() {
		return nil
	}
	slices.Sort(held)
	return []Finding{*kindRestoring.found(Critical, "A restore has not finished in "+listed(held),
		"Until it has, those virtual hosts refuse clients, those streams refuse publishes, and their dead letters wait. "+
			"If the restore was interrupted, repeat its command. To give it up, run “amqpd standby reopen”.")}
}

// ofUndoHolds is ofHolds for the streams that an undo is filling.
func ofUndoHolds(s *Snapshot) []Finding {
	var held []string
	for _, h := range s.Definitions.Holds() {
		if h.IsOfUndo() {
			held = append(held, h.String()+" (removal "+h.Undo.Removal+")")
		}
	}
	if held == nil {
		return nil
	}
	slices.Sort(held)
	return []Finding{*kindUndoing.found(Critical, "An undo has not finished in "+listed(held),
		"Until it has, those streams refuse publishes, which would take the offsets of the old messages. "+
			"If the undo was interrupted, repeat “amqpd undo ID”. To give up the messages that are still missing, add “--forget”.")}
}
