package retained

import (
	"errors"
	"fmt"
	"time"

	"amqpd/amqp"
	"amqpd/internal/api/archive"
	"amqpd/internal/api/statekinds"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/broker/sessions/lww"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/steady"
	"amqpd/internal/plumbing/varint"
	"amqpd/internal/protocol"
	"amqpd/store"
)

// Every node has the whole table, so the coordinator of a backup reads its own. It lists the names first, because
// the manifest has their number, and reads each entry when it writes it.

// serviceRetainedCount returns the number of a node's entries for a backup.
const serviceRetainedCount = "retained-count"

// retainedCountTimeout limits a request to that service.
const retainedCountTimeout = 2 * time.Second

func (x *Table) countRetained(bool) int {
	t := x.Totals()
	return t.Messages + t.Wills
}

// tableHolders has the holder of each Kind.
var tableHolders = []*statekinds.Holder{KindMessage: statekinds.Retained, KindSession: statekinds.Sessions, KindWill: statekinds.Wills}

// Part is the entries of one scope in a backup.
type Part struct {
	source int // index in the manifest
	kind   Kind
	scope  string
	names  []string
}

// HeldElsewhere reports whether this node is a witness, and another has entries that a backup would lack.
func (x *Table) HeldElsewhere() bool {
	if !x.node.Witness() || x.node.Single() {
		return false
	}
	for n := range x.node.View().Nodes() {
		if n.Alive && n.ID != x.node.ID() {
			if count, _ := peer.Ask[int](x.node, n.ID, serviceRetainedCount, retainedCountTimeout, true); count > 0 {
				return true
			}
		}
	}
	return false
}

// List adds the table's entries to a manifest, and returns them for Write.
func (x *Table) List(view *meta.View, manifest *archive.Manifest) (parts []Part) {
	if !x.active.Load() {
		return nil
	}
	x.awaitCurrent()
	for v := range view.Vhosts() {
		if !manifest.Covers(v.Name) {
			continue
		}
		for kind, h := range tableHolders {
			if h == nil || !h.Saved && !manifest.StateOnly {
				continue
			}
			part := Part{source: len(manifest.Sources), kind: Kind(kind), scope: tableScope{Kind(kind), v.Birth, v.Name}.encode()}
			x.entries.Seek(part.scope, "", "", steady.Now().UnixNano(), func(name string) bool {
				part.names = append(part.names, name)
				return false
			})
			if len(part.names) > 0 {
				source := h.Named(v.Name, "")
				source.Messages = int64(len(part.names))
				parts, manifest.Sources = append(parts, part), append(manifest.Sources, source)
			}
		}
	}
	return parts
}

// Write writes the entries that List has found.
func (x *Table) Write(w *archive.Writer, parts []Part) error {
	const ms = int64(time.Millisecond)
	for _, part := range parts {
		var block []byte
		for i, name := range part.names {
			var it lww.Item
			var found bool
			err := disk.Retry(func() (err error) {
				it, found, err = x.entries.Read(lww.Key{Scope: part.scope, Name: name}, steady.Now().UnixNano())
				return err
			})
			switch {
			case errors.Is(err, lww.ErrLost):
				w.Unreadable(part.source, 1)
			case err != nil:
				return err
			case !found:
				w.Expired(part.source, 1)
			default:
				it.Value = shiftValue(part.kind, it.Value, steady.Offset())
				m := archive.Message{Payload: append(appendTableField(nil, name), it.Value...), Time: it.Expires / ms, Due: it.Stamp / ms}
				m.Shift(steady.Offset())
				block = m.Append(block)
			}
			if len(block) >= archive.FullBlock || i == len(part.names)-1 {
				if err := w.Block(part.source, block); err != nil {
					return err
				}
				block = block[:0]
			}
		}
	}
	return nil
}

// shiftValue is archive.Message.Shift for the times inside a value, which only a will has.
func shiftValue(kind Kind, value []byte, ms int64) []byte {
	if kind != KindWill || ms == 0 {
		return value
	}
	d, ok := decodeWill(value)
	if !ok {
		return value
	}
	d.due += ms
	if !d.Expires.IsZero() {
		d.Expires = d.Expires.Add(time.Duration(ms) * time.Millisecond)
	}
	return append(d.appendHead(nil), d.Body...)
}

// Block is a checked block of a backup.
type Block struct {
	kind  Kind
	items []lww.Item
}

// Parse checks a block of a backup, and that this node can restore it. The error is an *amqp.Error.
func (x *Table) Parse(kind Kind, block []byte) (*Block, error) {
	switch items, err := parseTableBlock(kind, block); {
	case err != nil:
		return nil, amqp.PreconditionFailed(0, "%v", err)
	case x.node.Witness():
		return nil, errWitness
	default:
		return &Block{kind, items}, nil
	}
}

// Connected returns the set of those clients that are connected to any node.
type Connected func(vhost string, ids []string) (map[string]bool, error)

// Restore stores the entries of a block, in place of those with their names. It skips the will and the session
// of a client that is connected, because those belong to an earlier connection.
func (x *Table) Restore(v Vhost, block *Block, keepNewer bool, connected Connected) (err error) {
	kind, list, scope, seq := block.kind, block.items, v.scope(block.kind), uint64(0)
	x.awaitCurrent()
	var need store.Need
	for i := range list {
		need.Add(len(list[i].Name) + len(list[i].Value))
	}
	room, fits := x.store.AwaitRoom(need, store.Briefly)
	if !fits {
		return errNoRoom
	}
	defer room.Release()
	var skipped map[string]bool
	if kind != KindMessage {
		ids := make([]string, len(list))
		for i := range list {
			ids[i] = list[i].Name
		}
		if skipped, err = connected(v.Name, ids); err != nil {
			return peer.Unavailable(err.Error())
		}
	}
	for _, it := range list {
		key, now := lww.Key{Scope: scope, Name: it.Name}, steady.Now().UnixNano()
		switch {
		case skipped[it.Name], keepNewer && x.entries.Stamp(key) > it.Stamp:
		case kind == KindMessage:
			r := readMessage(new(varint.NewReader(it.Value)))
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

// parseTableBlock returns the entries of a block that Write has written, without their scope.
func parseTableBlock(kind Kind, block []byte) (list []lww.Item, err error) {
	messages, err := archive.Parse(nil, block)
	for i, m := range messages {
		m.Shift(-steady.Offset())
		f := varint.NewReader(m.Payload)
		it := lww.Item{Key: lww.Key{Name: string(f.Prefixed())}}
		it.Value, it.Stamp = f.Rest(), nanoseconds(time.UnixMilli(m.Due))
		if f.Failed() || it.Name == "" || !validTableValue(kind, it.Value) {
			return nil, fmt.Errorf("message %d is malformed", i+1)
		}
		it.Value = shiftValue(kind, it.Value, -steady.Offset())
		if m.Time != 0 {
			it.Expires = nanoseconds(time.UnixMilli(m.Time))
		}
		list = append(list, it)
	}
	return list, err
}

// validTableValue checks a value as far as its readers rely on it. A protocol checks its own session states.
func validTableValue(kind Kind, value []byte) bool {
	valid := func(r protocol.Retained) bool {
		h, err := amqp.ParseHeader(r.Header)
		if err == nil {
			_, err = amqp.ParseProperties(h.Flags, h.Props)
		}
		return err == nil && h.BodySize == uint64(len(r.Body)) && len(r.Exchange) <= amqp.MaxShortString
	}
	switch kind {
	case KindMessage:
		f := varint.NewReader(value)
		r := readMessage(&f)
		return !f.Failed() && len(r.Body) > 0 && valid(r)
	case KindWill:
		d, whole := decodeWill(value)
		return whole && valid(d.Retained)
	default:
		return len(value) > 0
	}
}
