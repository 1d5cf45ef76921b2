package broker

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"amqpd/amqp"
	"amqpd/internal/api"
	"amqpd/internal/broker/bin"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster/meta"
)

// ForgetRemoval erases a removal, and returns the number of the erased messages. For a deleted queue or virtual host, that includes
// its earlier removals. The error is an *amqp.Error or wraps ErrUnavailable.
func (b *Broker) ForgetRemoval(u BinUser, id string) (messages int64, err error) {
	a := b.binAccess(u)
	r, err := a.find(id)
	if err == nil {
		err = a.mayForgetLosses(r)
	}
	if err != nil {
		return 0, err
	}
	defer func() { b.auditBin(u.Who, "bin.forget", r, messages, "") }()
	defer b.endSpentHolds()
	erasure := bin.ErasureOf(&r.record, r.last, b.clock())
	shares, missing := b.sharesCoveredBy(&erasure)
	for _, node := range r.Nodes { // these go last, so that the user can repeat a request that has failed
		shares = append(shares, shareName{node, id})
	}
	if r.Kind == api.RemovedVhost {
		b.forgetEditsOf(&erasure)
	}
	mayBeElsewhere := r.Reason == api.Deleted || r.Reason == api.History || r.record.IsSpread
	if missing = slices.Concat(missing, r.missing); len(missing) > 0 && mayBeElsewhere {
		err = b.storeErasure(&erasure, missing)
	}
	for i := 0; err == nil && i < len(shares); i++ {
		var n int64
		n, err = b.bin.ForgetOn(shares[i].node, shares[i].id)
		messages += n
	}
	if err != nil {
		return messages, err
	}
	if len(missing) == 0 {
		b.dropOldErasures()
	}
	// A node that applied the stored erasure before it was asked has answered 0 for its share.
	return max(messages, r.Messages), nil
}

// mayForgetLosses returns an error unless the user could undo the whole of a change.
func (a *binAccess) mayForgetLosses(r *removal) error {
	if r.hidesLosses {
		return amqp.AccessRefused(0, "the removal '%s' also has definitions that user '%s' may not see", r.ID, a.Who.User)
	}
	for i := 0; i < len(r.losses) && r.Reason == api.Changed; i++ {
		if err := a.mayRestore(&r.losses[i]); err != nil {
			return err
		}
	}
	return nil
}

// forgetEditsOf takes the definitions of an erased virtual host out of the changes in the bins.
func (b *Broker) forgetEditsOf(e *meta.Erasure) {
	shares, _ := b.bin.Shares(bin.Query{Scope: bin.Scope{Vhost: e.Vhost}, Histories: true})
	for _, node := range slices.Sorted(maps.Keys(shares)) {
		for _, s := range shares[node] {
			losses, _ := bin.Decode(nil, s.Edits)
			taking := bin.Taking{ID: s.ID}
			for _, l := range losses {
				if s.Reason == api.Changed && l.Vhost == e.Vhost && l.Birth == e.Birth {
					taking.Keys = append(taking.Keys, l.Edit.Key)
				}
			}
			if len(taking.Keys) > 0 {
				_ = b.bin.TakeOn(node, taking) // the erasure of that node's messages follows, and reports its silence
			}
		}
	}
}

// shareName names one node's share of a removal.
type shareName struct{ node, id string }

// sharesCoveredBy returns the shares of the other removals that an erasure covers. missing names the nodes that did not answer.
func (b *Broker) sharesCoveredBy(e *meta.Erasure) (covered []shareName, missing []string) {
	if e.Vhost == "" {
		return nil, nil
	}
	for _, scope := range []bin.Scope{{Vhost: e.Vhost, Name: e.Name}, {Unnamed: true}} {
		shares, silent := b.bin.Shares(bin.Query{Scope: scope, Histories: true, OmitsChanges: true})
		missing = append(missing, silent...)
		for _, node := range slices.Sorted(maps.Keys(shares)) {
			for _, s := range shares[node] {
				if s.ID != e.Removal && bin.IsErased(e, b.idOfNode(node), &s.Record) {
					covered = append(covered, shareName{node, s.ID})
				}
			}
		}
	}
	return covered, missing
}

// idOfNode returns the ID of the node with a name, or "".
func (b *Broker) idOfNode(name string) string {
	if name == b.node.Name() {
		return b.node.ID()
	}
	if n, known := b.state.View().NodeNamed(name); known {
		return n.ID
	}
	return ""
}

// storeErasure makes the nodes that did not answer erase their shares when they return. A node of the last release would not.
func (b *Broker) storeErasure(e *meta.Erasure, missing []string) error {
	if !b.node.Enabled(peer.FeatureAfter0100) {
		names := strings.Join(slices.Compact(slices.Sorted(slices.Values(missing))), " and ")
		return peer.Unavailable(fmt.Sprintf("%s did not answer, and may keep more of these messages: repeat this when all nodes are back", names))
	}
	return b.ApplyRecords([]meta.Command{e.Put()})
}

// dropOldErasures deletes the stored erasures that are older than anything in a bin. Call it when all nodes have just answered.
func (b *Broker) dropOldErasures() {
	var commands []meta.Command
	for _, e := range b.state.View().Erasures() {
		if e.At < b.clock()-b.BinTime().Milliseconds() {
			commands = append(commands, e.Delete())
		}
	}
	_ = b.ApplyRecords(commands) // the next erasure tries again
}
