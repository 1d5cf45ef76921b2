package linkrunner

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	"amqpd/internal/api/archive"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster/meta"
)

// A link may keep a little JSON in the definitions that says how far it has come, for its next run on any node.

// positionName returns the name of the link's position. Each node runs a static link by itself.
func (l *LinkRun) positionName() string {
	node := ""
	if l.key.static {
		node = l.runner.node.ID()
	}
	return archive.PositionName(l.key.Vhost, l.key.Kind, l.key.Name, node)
}

// Position returns what the link has last passed to SavePosition, or nil.
func (l *LinkRun) Position() json.RawMessage {
	return l.runner.node.View().LinkPosition(l.positionName())
}

// SavePosition stores a position, or deletes it for nil.
func (l *LinkRun) SavePosition(value json.RawMessage) error {
	if value == nil && l.Position() == nil {
		return nil
	}
	if !l.Leased() {
		return errLinkNoLease
	}
	return l.runner.SetPositions(map[string]json.RawMessage{l.positionName(): value})
}

// SetPositions stores positions by their names, as an archive has them.
func (r *Runner) SetPositions(positions map[string]json.RawMessage) error {
	for names := range slices.Chunk(slices.Sorted(maps.Keys(positions)), peer.CommandsPerProposal) {
		var c meta.Batch
		for _, name := range names {
			c.Commands = append(c.Commands, meta.RecordLinkPosition(name, positions[name]))
		}
		if err := r.host.Record(context.Background(), linkProposalTimeout, c); err != nil {
			return err
		}
	}
	return nil
}
