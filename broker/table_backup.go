package broker

import (
	"context"
	"fmt"
	"slices"
	"time"

	"amqpd/amqp"
	"amqpd/broker/internal/peer"
	"amqpd/internal/archive"
	"amqpd/internal/holdings"
	"amqpd/internal/lww"
	"amqpd/protocol"
)

// Every node has the whole table, so the coordinator of a backup reads its own. It lists the names first, because
// the manifest has their number, and reads each entry when it writes it.

// serviceRetainedCount returns the number of a node's entries for a backup.
const serviceRetainedCount = "retained-count"

// retainedCountTimeout limits a request to that service.
const retainedCountTimeout = 2 * time.Second

func (b *Broker) countRetained(bool) int {
	t := b.RetainedTotals()
	return t.Messages + t.Wills
}

// tableHolders has the holder of each tableKind.
var tableHolders = []*holdings.Holder{kindRetained: holdings.Retained, kindSession: holdings.Sessions, kindWill: holdings.Wills}

// tablePart is the entries of one scope in a backup.
type tablePart struct {
	source int // index in the manifest
	scope  string
	names  []string
}

// listTable adds the table's entries to the manifest. It returns what the backup will lack.
func (k *backup) listTable() (missing []string) {
	b, x := k.b, &k.b.table
	if b.initial.Witness && b.node.Enabled(peer.FeatureMQTT) {
		for _, n := range k.nodes[1:] {
			if count, _ := peer.Ask[int](b.node, n.id, serviceRetainedCount, retainedCountTimeout, true); count > 0 {
				return []string{"the retained messages, unless the backup is taken through a node that is no witness"}
			}
		}
	}
	if !x.active.Load() {
		return nil
	}
	x.awaitCurrent()
	for v := range k.view.Vhosts() {
		for kind, h := range tableHolders {
			if h == nil || !h.Saved && !k.stateOnly {
				continue
			}
			part := tablePart{source: len(k.manifest.Sources), scope: tableScope{tableKind(kind), v.Birth, v.Name}.encode()}
			x.entries.Seek(part.scope, "", "", time.Now().UnixNano(), func(name string) bool {
				part.names = append(part.names, name)
				return false
			})
			if len(part.names) > 0 {
				source := h.Named(v.Name, "")
				source.Messages = int64(len(part.names))
				k.table, k.manifest.Sources = append(k.table, part), append(k.manifest.Sources, source)
			}
		}
	}
	return nil
}

// writeTable writes the entries that listTable has found.
func (k *backup) writeTable(w *archive.Writer) error {
	const ms = int64(time.Millisecond)
	for _, part := range k.table {
		var block []byte
		for i, name := range part.names {
			switch it, found, err := k.b.table.entries.Get(lww.Key{Scope: part.scope, Name: name}, time.Now().UnixNano()); {
			case err != nil:
				return err
			case !found:
				w.Expired(part.source, 1)
			default:
				m := archive.Message{Payload: append(appendTableField(nil, name), it.Value...), Time: it.Expires / ms, Due: it.Stamp / ms}
				block = m.Append(block)
			}
			if len(block) >= batchBytes || i == len(part.names)-1 {
				if err := w.Block(part.source, block); err != nil {
					return err
				}
				block = block[:0]
			}
		}
	}
	return nil
}

// restoreTable stores the entries of a block, in place of those with their names. It skips the will and the session
// of a client that is connected, because those belong to an earlier connection.
func (b *Broker) restoreTable(ctx context.Context, to RestoreTarget, kind tableKind, block []byte) error {
	list, err := parseTableBlock(kind, block)
	v := b.vhost(to.Vhost)
	switch {
	case err != nil:
		return amqp.PreconditionFailed(0, "%v", err)
	case v == nil:
		return amqp.NotFound(0, "no vhost '%s'", to.Vhost)
	case b.initial.Witness:
		return errWitness
	case !b.node.Allows(peer.FeatureMQTT):
		return amqp.PreconditionFailed(0, "retained messages need all nodes to be upgraded")
	}
	if err := b.awaitRoomToRestore(ctx); err != nil {
		return err
	}
	x, scope, seq := &b.table, v.scope(kind), uint64(0)
	x.awaitCurrent()
	b.store.Throttle()
	if kind != kindRetained {
		if list, err = b.withoutConnected(to.Vhost, list); err != nil {
			return peer.Unavailable(err.Error())
		}
	}
	for _, it := range list {
		key, now := lww.Key{Scope: scope, Name: it.Name}, time.Now().UnixNano()
		switch {
		case to.KeepNewer && x.entries.Stamp(key) > it.Stamp:
		case kind == kindRetained:
			r := (&tableFields{rest: it.Value}).message()
			r.Topic, r.Expires = it.Name, timeOf(it.Expires)
			seq, err = x.retain(scope, &r)
		default:
			seq, err = x.entries.Put(&lww.Write{Key: key, Value: it.Value, Expires: it.Expires}, now)
		}
		if err != nil {
			return err
		}
	}
	if err := x.commit(seq); err != nil {
		return peer.Unavailable(err.Error())
	}
	return nil
}

// withoutConnected removes the entries of the clients that are connected to any node.
func (b *Broker) withoutConnected(vhost string, list []lww.Item) (_ []lww.Item, err error) {
	var ids []string
	for i := range list {
		ids = append(ids, list[i].Name)
	}
	connected, err := b.clients.Connected(vhost, ids)
	return slices.DeleteFunc(list, func(it lww.Item) bool { return connected[it.Name] }), err
}

// parseTableBlock returns the entries of a block that writeTable has written, without their scope.
func parseTableBlock(kind tableKind, block []byte) (list []lww.Item, err error) {
	messages, err := archive.Parse(nil, block)
	for i, m := range messages {
		f := tableFields{rest: m.Payload}
		it := lww.Item{Key: lww.Key{Name: string(f.bytes())}}
		it.Value, it.Stamp = f.rest, nanoseconds(time.UnixMilli(m.Due))
		if f.short || it.Name == "" || !validTableValue(kind, it.Value) {
			return nil, fmt.Errorf("message %d is malformed", i+1)
		}
		if m.Time != 0 {
			it.Expires = nanoseconds(time.UnixMilli(m.Time))
		}
		list = append(list, it)
	}
	return list, err
}

// validTableValue checks a value as far as its readers rely on it. A protocol checks its own session states.
func validTableValue(kind tableKind, value []byte) bool {
	valid := func(r protocol.Retained) bool {
		h, err := amqp.ParseHeader(r.Header)
		return err == nil && h.BodySize == uint64(len(r.Body)) && checkHeader(r.Header) == nil && len(r.Exchange) <= amqp.MaxShortString
	}
	switch kind {
	case kindRetained:
		f := tableFields{rest: value}
		r := f.message()
		return !f.short && len(r.Body) > 0 && valid(r)
	case kindWill:
		d, whole := decodeWill(value)
		return whole && valid(d.Retained)
	default:
		return len(value) > 0
	}
}
