package meta

// RegisterOutdated is RegisterNode for a node whose disk is known to be an older copy, so Lost must be set. Where it
// is the last node in sync, a replica that has left the set may have more than it. Those placements become Outdated.
type RegisterOutdated struct{ RegisterNode }

func (c RegisterOutdated) code(k *coder) Command {
	return RegisterOutdated{c.RegisterNode.code(k).(RegisterNode)}
}

func (c RegisterOutdated) apply(t *txn) error { return c.register(t, true) }
