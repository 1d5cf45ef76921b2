package broker

import (
	"fmt"

	"amqpd/cluster/meta"
	"amqpd/policy"
	"amqpd/queue"
	"amqpd/store"
)

// agreement decides about definitions, and has this node follow what was decided.
// A proposal may meet decisions of others on its way, so nobody holds a queue's
// lock while it waits for one.
type agreement interface {
	// propose has a command carried out. With nil it is in force on this node, and
	// what it took away is the caller's to end, with Broker.finish. An error of package
	// meta says that nothing has changed.
	propose(p proposal) (followUp, error)
}

// proposal is a command with what this node alone knows of it.
type proposal struct {
	who     Actor
	command meta.Command
	owner   *conn // declares an exclusive queue; nil for any other command
}

// alone is the agreement of a node that is in no cluster: the log keeps what it
// decides.
type alone struct{ b *Broker }

func (a alone) propose(p proposal) (todo followUp, err error) {
	a.b.definitions.Lock()
	result, lsn, err := a.b.decide(p.command)
	if err == nil {
		todo = a.b.follow(p.owner, p.command, &result, lsn)
	}
	a.b.definitions.Unlock()
	if err == nil {
		a.b.auditChange(p.who, p.command, &result)
	}
	return todo, err
}

// decide lets the state machine carry out a command and logs what is durable of it;
// an error says that nothing happened. A command that changes nothing waits for the
// log too: somebody else may have made the same change a moment ago. REQUIRES
// definitions.
func (b *Broker) decide(c meta.Command) (meta.Result, store.LSN, error) {
	result, err := b.state.Apply(c)
	if err != nil || len(result.Changes) == 0 {
		return result, b.definedAt(), err
	}
	changes := make([]store.Change, len(result.Changes))
	for i, change := range result.Changes {
		changes[i] = store.Change{Key: change.Key, Value: change.Value}
	}
	lsn := b.store.WriteDefinitions(changes)
	b.defined.Store(uint64(lsn))
	return result, lsn, nil
}

// propose has a command decided, unless it asks for what no node can do. owner is the
// connection that declares an exclusive queue.
func (b *Broker) propose(t *batch, c meta.Command, owner *conn) (followUp, error) {
	for _, c := range singly(c, nil) {
		if put, ok := c.(meta.PutQueue); ok {
			if kind, known := policy.ParseKind(put.Queue.Kind); known && !queue.Keeps(kind) {
				return followUp{}, fmt.Errorf("queue '%s' in vhost '%s': type %s is not supported", put.Queue.Name, put.Queue.Vhost, kind)
			}
		}
	}
	c, err := b.limitVhosts(c)
	if err != nil {
		return followUp{}, err
	}
	return b.agreement.propose(proposal{who: t.who, command: b.withPolicies(c), owner: owner})
}

// singly lists the commands of a batch but those passed over; any other command
// is the only one.
func singly(c meta.Command, passed []int) []meta.Command {
	switch c := c.(type) {
	case meta.Batch:
		return c.Commands
	case meta.Merge:
		if len(passed) == 0 {
			return c.Commands
		}
		rest, from := make([]meta.Command, 0, len(c.Commands)), 0
		for _, i := range passed {
			rest, from = append(rest, c.Commands[from:i]...), i+1
		}
		return append(rest, c.Commands[from:]...)
	}
	return []meta.Command{c}
}
