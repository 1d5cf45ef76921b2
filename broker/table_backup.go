package broker

import (
	"context"
	"fmt"
	"time"

	"amqpd/amqp"
	"amqpd/internal/archive"
	"amqpd/internal/lww"
	"amqpd/protocol"
)

// Every node has all retained messages, so the coordinator of a backup reads its own. It lists the topics
// first, because the manifest has their number, and reads each message when it writes it.

// serviceRetainedCount returns the number of a node's retained messages.
const serviceRetainedCount = "retained-count"

// retainedCountTimeout limits a request to serviceRetainedCount.
const retainedCountTimeout = 2 * time.Second

func (b *Broker) countRetained(bool) int { return b.RetainedTotals().Messages }

// retainedPart is the retained messages of one virtual host in a backup.
type retainedPart struct {
	source int // index in the manifest
	scope  string
	topics []string
}

// listRetained adds the retained messages to the manifest. It returns what the backup will lack.
func (k *backup) listRetained() (missing []string) {
	b, x := k.b, &k.b.table
	if b.initial.Witness && b.enabled(featureMQTT) {
		for _, n := range k.nodes[1:] {
			if count, _ := ask[int](b, n.id, serviceRetainedCount, retainedCountTimeout, true); count > 0 {
				return []string{"the retained messages, unless the backup is taken through a node that is no witness"}
			}
		}
	}
	if !x.active.Load() {
		return nil
	}
	x.awaitCurrent()
	for v := range k.view.Vhosts() {
		part := retainedPart{source: len(k.manifest.Sources), scope: tableScope{kindRetained, v.Birth, v.Name}.encode()}
		x.entries.Seek(part.scope, "", "", time.Now().UnixNano(), func(topic string) bool {
			part.topics = append(part.topics, topic)
			return false
		})
		if len(part.topics) > 0 {
			k.retained = append(k.retained, part)
			k.manifest.Sources = append(k.manifest.Sources, archive.Source{Vhost: v.Name, Retained: true, Messages: int64(len(part.topics))})
		}
	}
	return nil
}

// writeRetained writes the messages that listRetained has found.
func (k *backup) writeRetained(w *archive.Writer) error {
	for _, part := range k.retained {
		var block []byte
		for i, topic := range part.topics {
			switch it, found, err := k.b.table.entries.Get(lww.Key{Scope: part.scope, Name: topic}, time.Now().UnixNano()); {
			case err != nil:
				return err
			case !found:
				w.Expired(part.source, 1)
			default:
				m := archive.Message{Payload: append(appendTableField(nil, topic), it.Value...), Time: it.Expires / int64(time.Millisecond)}
				block = m.Append(block)
			}
			if len(block) >= batchBytes || i == len(part.topics)-1 {
				if err := w.Block(part.source, block); err != nil {
					return err
				}
				block = block[:0]
			}
		}
	}
	return nil
}

// restoreRetained retains the messages of a block, in place of those that their topics have.
func (b *Broker) restoreRetained(ctx context.Context, vhost string, block []byte) error {
	list, err := parseRetained(block)
	v := b.vhost(vhost)
	switch {
	case err != nil:
		return amqp.PreconditionFailed(0, "%v", err)
	case v == nil:
		return amqp.NotFound(0, "no vhost '%s'", vhost)
	case b.initial.Witness:
		return errWitness
	case b.cluster != nil && !b.enabled(featureMQTT):
		return amqp.PreconditionFailed(0, "retained messages need all nodes to be upgraded")
	}
	if err := b.awaitRoomToRestore(ctx); err != nil {
		return err
	}
	x, scope, seq := &b.table, v.scope(kindRetained), uint64(0)
	x.awaitCurrent()
	b.store.Throttle()
	for i := range list {
		if seq, err = x.retain(scope, &list[i]); err != nil {
			return err
		}
	}
	if err := x.commit(seq); err != nil {
		return unavailableError(err.Error())
	}
	return nil
}

// parseRetained returns the messages of a block that writeRetained has written.
func parseRetained(block []byte) (list []protocol.Retained, err error) {
	messages, err := archive.Parse(nil, block)
	for i := range messages {
		f := tableFields{rest: messages[i].Payload}
		topic := string(f.bytes())
		r := f.message()
		if h, err := amqp.ParseHeader(r.Header); f.short || topic == "" || len(r.Body) == 0 || len(r.Exchange) > amqp.MaxShortString ||
			err != nil || h.BodySize != uint64(len(r.Body)) || checkHeader(r.Header) != nil {
			return nil, fmt.Errorf("message %d is malformed", i+1)
		}
		if r.Topic = topic; messages[i].Time != 0 {
			r.Expires = time.UnixMilli(messages[i].Time)
		}
		list = append(list, r)
	}
	return list, err
}
