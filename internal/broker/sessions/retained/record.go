package retained

import (
	"context"
	"errors"
	"log/slog"
	"reflect"
	"slices"
	"syscall"
	"time"

	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/steady"
)

// A node is removed while it is down and cannot be asked, and one that starts from an old directory cannot know what
// it has missed. So each node keeps a meta.TableRecord in the definitions, which says who else has its entries.

// recordTimeout limits one attempt to update the record, and so what that adds to a stop.
const recordTimeout = 2 * time.Second

// ownDoubt stands in tableCatchUp for the round that settles this node's doubt. It is no node's ID.
const ownDoubt = ""

// ReadRecord continues from the record of the node's previous process, before the table is active. outdated says
// that the data directory is older than that process.
func (x *Table) ReadRecord(outdated bool) error {
	view := x.node.View()
	r := view.TableOf(x.node.ID())
	if r.Removed {
		r.With = nil
		for n := range view.Nodes() {
			if n.ID != x.node.ID() && !n.Witness {
				r.With = append(r.With, n.ID)
			}
		}
	}
	x.mu.Lock()
	for _, id := range r.With {
		x.shared[id] = x.entries.Seq()
	}
	x.mu.Unlock()
	if len(x.entries.Scopes()) == 0 {
		return nil
	}
	if outdated && len(r.With) > 0 {
		r.Outdated = steady.Now().UnixNano()
		if err := x.host.Record(x.node.Context(), peer.CommitTimeout, meta.RecordTable(x.node.ID(), r)); err != nil { // the next start will look current
			return err
		}
	}
	if r.Outdated != 0 {
		x.entries.Doubt(r.Outdated, r.With)
	}
	return nil
}

// noteShared notes which nodes have this node's entries, apart from writes that no client has seen confirmed.
// REQUIRES mu.
func (x *Table) noteShared() (seq uint64) {
	seq = x.entries.Seq()
	for id, l := range x.links {
		if l.covered && !l.lagging {
			x.shared[id] = seq
		}
	}
	return seq
}

// updateRecord brings the node's record up to date.
func (x *Table) updateRecord(ctx context.Context) error {
	if x.node.Single() || x.entries.InDoubt() {
		return nil
	}
	r := meta.TableRecord{Filled: len(x.entries.Scopes()) > 0, Stopped: x.node.Context().Err() != nil && x.node.HoldsLease()}
	x.mu.Lock()
	seq := x.noteShared()
	for id, has := range x.shared {
		if has == seq {
			r.With = append(r.With, id)
		}
	}
	x.mu.Unlock()
	slices.Sort(r.With)
	was := x.node.View().TableOf(x.node.ID())
	if reflect.DeepEqual(r, was) {
		return nil
	}
	if was.Outdated != 0 {
		if err := x.sync(); err != nil { // or a crash could bring back what the doubt has dropped
			return err
		}
	}
	return x.host.Record(ctx, recordTimeout, meta.RecordTable(x.node.ID(), r))
}

// recordIfAlone updates the record at once if no other node has the writes up to seq, because this node may die
// before the next tick. Without a lease that is impossible, and left to recordSilence on the others.
func (x *Table) recordIfAlone(seq uint64) {
	if x.node.Single() || !x.node.HoldsLease() {
		return
	}
	shared := false
	x.mu.Lock()
	for _, l := range x.links {
		shared = shared || l.acked >= seq
	}
	x.mu.Unlock()
	if !shared {
		_ = x.updateRecord(x.node.Context()) // the next tick retries
	}
}

// recordSilence marks the record of a node that has just been declared down, unless its process is known to have ended.
func (x *Table) recordSilence(node string) {
	ctx, cancel := context.WithTimeout(x.node.Context(), maxLag)
	defer cancel()
	conn, err := x.node.Dial(ctx, node, serviceTable)
	if err == nil {
		_ = conn.Close()
	}
	if errors.Is(err, syscall.ECONNREFUSED) {
		return
	}
	for x.node.Context().Err() == nil {
		view := x.node.View()
		n, member := view.Node(node)
		r := view.TableOf(node)
		if !member || n.Alive || r.Stopped || r.Silent {
			return
		}
		r.Silent = true
		_ = x.host.Record(x.node.Context(), recordTimeout, meta.RecordTable(node, r)) // the next turn checks it
		x.node.Sleep(tableTick)
	}
}

// keepRecord calls updateRecord until the broker stops, and once more then.
func (x *Table) keepRecord() {
	for tick := time.Tick(tableTick); ; {
		select {
		case <-tick:
			_ = x.updateRecord(x.node.Context()) // the next tick retries
		case <-x.node.Context().Done():
			if err := x.updateRecord(context.Background()); err != nil {
				x.node.Log().Info("could not tell the cluster which nodes have this node's retained messages", slog.Any("error", err))
			}
			return
		}
	}
}

// RecordRemoval notes that deletions no longer wait for a node, in case it joins again with its entries.
func (x *Table) RecordRemoval(ctx context.Context, node string) error {
	if !x.node.View().TableOf(node).Filled {
		return nil
	}
	return x.host.Record(ctx, peer.CommitTimeout, meta.RecordTable(node, meta.TableRecord{Outdated: steady.Now().UnixNano(), Removed: true}))
}

// RecordLoss notes that a node's replica is gone or set back. It may have had the only record of a later session state, so
// none from before counts as current, unless that node has passed on all its writes as it stopped.
func (x *Table) RecordLoss(ctx context.Context, node string) error {
	view := x.node.View()
	inUse := false
	for n := range view.Nodes() {
		inUse = inUse || view.TableOf(n.ID).Filled
	}
	if !inUse || view.TableOf(node).Stopped && !view.HoldsTableAlone(node) {
		return nil
	}
	return x.host.Record(ctx, peer.CommitTimeout, meta.RecordTableLoss(steady.Now().UnixNano()))
}
