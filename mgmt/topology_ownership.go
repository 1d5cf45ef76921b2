package mgmt

import (
	"bytes"
	"encoding/json"
	"errors"

	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/definitions/topology"
)

// storedOwnership returns the record of what a name of amqpd apply owns in a virtual host, or in the whole broker if home is "".
// It returns nil if there is none.
func storedOwnership(view *meta.View, owner, home string) json.RawMessage {
	if p, exists := view.Parameter(home, meta.ComponentChecked, meta.AppliedPrefix+owner); exists && home != "" {
		return p.Value
	}
	if p, exists := view.GlobalParameter(meta.AppliedGlobalPrefix + owner); exists && home == "" {
		return p.Value
	}
	return nil
}

// storeRecords commits the commands that store records. A file can have thousands of virtual hosts, so they share commits, as
// far as the size of a commit allows.
func (c *call) storeRecords(commands []meta.Command) error {
	if len(commands) == 0 {
		return nil
	}
	err := c.apply(meta.Batch{Commands: commands})
	if half := len(commands) / 2; half > 0 && errors.Is(err, cluster.ErrTooLarge) {
		if err := c.storeRecords(commands[:half]); err != nil {
			return err
		}
		return c.storeRecords(commands[half:])
	}
	return err
}

// ownershipCommands returns the command that stores such a record, or none if that record is stored already.
func ownershipCommands(view *meta.View, owner, home string, record topology.Record) []meta.Command {
	stored, value := storedOwnership(view, owner, home), record.Value()
	var put, remove meta.Command
	if home == "" {
		name := meta.AppliedGlobalPrefix + owner
		put, remove = meta.PutGlobalParameter{Parameter: meta.GlobalParameter{Name: name, Value: value}}, meta.DeleteGlobalParameter{Name: name}
	} else {
		name := meta.AppliedPrefix + owner
		put = meta.PutParameter{Parameter: meta.Parameter{Vhost: home, Component: meta.ComponentChecked, Name: name, Value: value}}
		remove = meta.DeleteParameter{Vhost: home, Component: meta.ComponentChecked, Name: name}
	}
	switch {
	case len(record) > 0 && !bytes.Equal(stored, value):
		return []meta.Command{put}
	case len(record) == 0 && stored != nil:
		return []meta.Command{remove}
	}
	return nil
}
