package backup

import (
	"errors"
	"fmt"
	"slices"

	"amqpd/amqp"
	"amqpd/internal/api/archive"
	"amqpd/internal/broker/queues/streamread"
	"amqpd/internal/message"
	"amqpd/internal/plumbing/steady"
	"amqpd/internal/stream"
)

// maxRestoredOffset keeps offsets exact in JSON, with room for jumps.
const maxRestoredOffset = 1 << 52

// ParseBlock returns the messages of a block, after checking them as far as queues rely on it.
func ParseBlock(block []byte) ([]archive.Message, error) {
	list, err := archive.Parse(nil, block)
	for i := 0; err == nil && i < len(list); i++ {
		if list[i].Remembered() {
			continue
		}
		if !message.Valid(list[i].Payload) {
			return nil, fmt.Errorf("message %d is malformed", i+1)
		}
		_, header, _, _ := message.SplitWithBCC(list[i].Payload)
		if err = checkHeader(header); err != nil {
			return nil, fmt.Errorf("message %d: %w", i+1, err)
		}
	}
	return list, err
}

func checkHeader(header []byte) error {
	h, err := amqp.ParseHeader(header)
	if err == nil {
		_, err = amqp.ParseProperties(h.Flags, h.Props)
	}
	return err
}

// ParseStreamBlock returns the items of a block, after checking them as far as readers rely on it. It moves the End by
// jump, and at least to floor.
func ParseStreamBlock(block []byte, jump, floor uint64) ([]archive.Item, error) {
	items, _, err := archive.ParseItems(block)
	next := uint64(0)
	for i := 0; err == nil && i < len(items); i++ {
		first, end := next, next
		switch it := items[i]; {
		case it.Kind == archive.End:
			items[i].Value = max(it.Value, it.Value+jump, floor)
			first, end = it.Value, items[i].Value
		case it.Kind == archive.Chunk:
			if err = checkChunk(it.Data); err == nil {
				first, end = offsetsOf(it)
			}
		case len(it.Data) == 0 || len(it.Data) > streamread.MaxName:
			err = fmt.Errorf("a name must have 1 to %d bytes", streamread.MaxName)
		}
		if first < next || end > maxRestoredOffset {
			err = errors.New("its offset is out of order or too high")
		}
		next = end
		if err != nil {
			return nil, fmt.Errorf("item %d: %w", i+1, err)
		}
	}
	return items, err
}

func checkChunk(data []byte) error {
	chunk, err := stream.ParseRecord(data)
	if err != nil {
		return err
	}
	if !chunk.IsChunk() {
		return errors.New("it has no messages")
	}
	var envelope, header []byte // the last ones that were checked
	for e := range chunk.Entries() {
		if e.Header == nil {
			continue
		}
		if !slices.Equal(e.Header, header) || !slices.Equal(e.Envelope, envelope) || header == nil {
			if envelope, header = e.Envelope, e.Header; !validEnvelope(envelope) {
				return errors.New("a message has a malformed exchange or routing key")
			}
			if err := checkHeader(header); err != nil {
				return err
			}
		}
		if size := message.BodySize(header); e.Messages != 1 || size < 0 || size > len(e.Data) {
			return errors.New("a message is smaller than its header says")
		}
	}
	return nil
}

// validEnvelope reports whether b is two short strings.
func validEnvelope(b []byte) bool {
	return len(b) > 0 && len(b) > 1+int(b[0]) && len(b) == 2+int(b[0])+int(b[1+int(b[0])])
}

// ItemsAfter returns the items that a stream which ends at an offset still needs, and whether they
// continue it. Only an earlier attempt may have stored some.
func ItemsAfter(items []archive.Item, end uint64, again bool) (rest []archive.Item, continues bool) {
	behind, boundary := false, false
	rest = slices.DeleteFunc(items, func(it archive.Item) bool {
		first, next := offsetsOf(it)
		if it.Kind == archive.Chunk || it.Kind == archive.End {
			behind, boundary = behind || first < end, boundary || next == end
		}
		return it.Kind == archive.Chunk && first < end
	})
	if behind && (!again || !boundary) {
		return nil, false
	}
	return rest, true
}

// offsetsOf returns the offsets before and after a Chunk or an End.
func offsetsOf(it archive.Item) (first, next uint64) {
	if it.Kind == archive.Chunk {
		return stream.Record(it.Data).First(), stream.Record(it.Data).Next()
	}
	return it.Value, it.Value
}

// RestoreItem appends an item. Unless the stream keeps the original offsets, only messages make sense.
func RestoreItem(w *stream.Writer, it archive.Item, original bool) {
	switch {
	case it.Kind == archive.Chunk:
		if original {
			w.SkipTo(stream.Record(it.Data).First())
		}
		w.AddChunk(stream.Record(it.Data).Postponed(-steady.Offset()), original)
	case !original:
	case it.Kind == archive.Sequence:
		w.SetSequence(string(it.Data), it.Value)
	case it.Kind == archive.Offset:
		w.StoreOffset(string(it.Data), it.Value)
	case it.Kind == archive.End:
		w.SkipTo(it.Value)
	}
}
