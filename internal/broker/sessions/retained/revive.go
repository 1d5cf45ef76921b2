package retained

import (
	"errors"

	"amqpd/internal/broker/sessions/lww"
	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/steady"
	"amqpd/store"
)

// The retained messages of a deleted virtual host stay in the table for as long as the node's bin has that deletion. No client can
// reach them, and the nodes no longer exchange them.

// isKept reports whether a scope has the retained messages of a deleted virtual host that an undo may bring back.
func (x *Table) isKept(s tableScope) bool {
	return s.kind == KindMessage && x.host.KeepsDeleted(Vhost{s.vhost, s.birth})
}

// Revive copies the retained messages of a deleted virtual host to a new virtual host, and returns the number of copies. Revive
// leaves out the topics that the new virtual host has had, so a second call, on any node, copies nothing twice.
func (x *Table) Revive(deleted, to Vhost) (copied int64, err error) {
	from, scope := deleted.scope(KindMessage), to.scope(KindMessage)
	if deleted == to || x.entries.Usage(from).Entries == 0 {
		return 0, nil
	}
	x.awaitCurrent()
	var topics []string
	x.entries.Seek(from, "", "", steady.Now().UnixNano(), func(topic string) bool {
		topics = append(topics, topic)
		return false
	})
	var last uint64
	for _, topic := range topics {
		seq, err := x.copyEntry(lww.Key{Scope: from, Name: topic}, scope)
		if err != nil {
			return copied, err
		}
		if seq != 0 {
			copied, last = copied+1, seq
		}
	}
	return copied, x.commit(last)
}

// copyEntry copies an entry to another scope, unless that has had its name. It returns the sequence number of the write, or 0.
func (x *Table) copyEntry(key lww.Key, scope string) (seq uint64, err error) {
	var it lww.Item
	var found bool
	err = disk.Retry(func() (err error) {
		it, found, err = x.entries.Read(key, steady.Now().UnixNano())
		return err
	})
	key.Scope = scope
	switch {
	case err != nil && !errors.Is(err, lww.ErrLost):
		return 0, err
	case !found || x.entries.Stamp(key) != 0:
		return 0, nil
	}
	var need store.Need
	need.Add(len(key.Name) + len(it.Value))
	room, fits := x.store.AwaitRoom(need, store.Briefly)
	if !fits {
		return 0, errNoRoom
	}
	defer room.Release()
	return x.entries.Put(&lww.Write{Key: key, Value: it.Value, Expires: it.Expires, Limit: x.host.MaxBytes()}, steady.Now().UnixNano())
}
