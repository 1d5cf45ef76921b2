package compare

import (
	"cmp"
	"errors"
	"slices"
)

// Result is the outcome for one replica. The replica equals its leader only if Differs is false and Incomplete is nil.
type Result struct {
	Leader, Node string // names of nodes; Leader is "" if the queue has none
	Differs      bool
	// OnLeader and OnReplica count the messages that the other side does not have under the same number. Of a stream they
	// count whole chunks.
	OnLeader, OnReplica uint64
	Offset              uint64 // of a stream that differs: where the first difference begins
	Compared            uint64 // the leader's messages that were looked at
	Incomplete          error  // why some or all messages were not compared
}

var (
	errMoved   = errors.New("the queue's leader or replicas have changed meanwhile")
	errDamaged = errors.New("some messages are damaged")
)

// pair compares one replica with its leader.
type pair struct {
	Result
	leader, replica func(from, to uint64) (page, error)
	// await returns once the replica has all that the leader has done so far. Its page has only a Version.
	await  func() (page, error)
	behind error // why await has failed; from then on, only two contents under one number count
}

// run compares the numbers that are in use when it begins.
func (p *pair) run() {
	err := p.walk()
	p.Incomplete = cmp.Or(err, p.behind, p.Incomplete)
}

func (p *pair) walk() error {
	_, p.behind = p.await()
	// The replica is asked first, so its end is beyond the leader's only if the two differ.
	replica, err := p.replica(1, 1)
	if err != nil {
		return err
	}
	leader, err := p.leader(1, 1)
	end := max(leader.End, replica.End)
	for from := uint64(1); from < end && err == nil; {
		from, err = p.step(from, end)
	}
	return err
}

// step compares one page, and returns where the next begins.
func (p *pair) step(from, end uint64) (next uint64, err error) {
	before, err := p.leader(from, end)
	if err != nil {
		return 0, err
	}
	replica, err := p.replica(before.From, before.To)
	if err != nil {
		return 0, err
	}
	after := before
	if p.behind == nil && !slices.Equal(before.within(replica.From, replica.To), replica.Items) {
		var reached page
		reached, p.behind = p.await()
		if replica, err = p.replica(replica.From, replica.To); err != nil {
			return 0, err
		}
		if after, err = p.leader(replica.From, replica.To); err != nil {
			return 0, err
		}
		if p.behind == nil && replica.Version != reached.Version { // the node may have begun a new replica
			return 0, errMoved
		}
	}
	from, next = max(replica.From, after.From), min(replica.To, after.To)
	p.count(before.within(from, next), replica.within(from, next), after.Items)
	return next, nil
}

// count adds the differences between the replica's items and those that the leader had before and after.
func (p *pair) count(before, replica, after []item) {
	for _, own := range before {
		p.Compared += own.Messages
		_, stays := search(after, own.Number)
		if p.lacks(replica, own, stays) {
			p.note(own, &p.OnLeader)
		}
	}
	for _, own := range replica {
		if p.lacks(before, own, true) {
			p.note(own, &p.OnReplica)
		}
	}
}

// lacks reports whether the other side is known to lack an item. stays is false if the item was settled meanwhile.
func (p *pair) lacks(other []item, own item, stays bool) bool {
	i, found := search(other, own.Number)
	switch {
	case found && (own.Damaged || other[i].Damaged):
		p.Incomplete = errDamaged
		return false
	case found && own.Epoch == other[i].Epoch:
		return own.Sum != other[i].Sum
	}
	return stays && p.behind == nil
}

func (p *pair) note(different item, messages *uint64) {
	if !p.Differs {
		p.Differs, p.Offset = true, different.Offset
	}
	*messages += different.Messages
}

// within returns the items whose numbers are in [from, to).
func (p *page) within(from, to uint64) []item {
	first, _ := search(p.Items, from)
	end, _ := search(p.Items, to)
	return p.Items[first:end]
}

func search(items []item, number uint64) (index int, found bool) {
	return slices.BinarySearchFunc(items, number, func(it item, n uint64) int { return cmp.Compare(it.Number, n) })
}
