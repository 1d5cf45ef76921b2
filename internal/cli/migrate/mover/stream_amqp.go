package mover

import (
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"slices"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	wire "amqpd/amqp"
	"amqpd/internal/message/amqp10"
	"amqpd/internal/stream"
)

const (
	headerOffset      = "x-stream-offset"
	headerFilterValue = "x-stream-filter-value"
)

// consumerFeed reads a stream over AMQP 0-9-1.
type consumerFeed struct {
	*link
	deliveries <-chan amqp.Delivery
	prefetch   int
	held       *amqp.Delivery // begins the next chunk
}

func consumeStream(ctx context.Context, b broker, s Stream, offset int64, prefetch int) (*consumerFeed, error) {
	l, err := dial(ctx, b, s.Vhost)
	if err != nil {
		return nil, err
	}
	f, start := &consumerFeed{link: l, prefetch: prefetch}, amqp.Table{headerOffset: offset}
	if offset == lastChunk {
		start[headerOffset] = "last"
	}
	err = l.Qos(prefetch, 0, false)
	if err == nil {
		f.deliveries, err = l.Consume(s.Name, "amqpd migrate", false, false, false, false, start)
	}
	if err != nil {
		defer l.close()
		return nil, l.explain(err)
	}
	return f, nil
}

func (f *consumerFeed) next(timeout time.Duration) (*stream.Chunk, error) {
	first, batch, err := f.nextBatch(timeout, chunkBytes)
	if len(batch) == 0 {
		return nil, err
	}
	c := &stream.Chunk{First: first, Time: time.Now().UnixMilli()}
	for _, d := range batch {
		c.Entries = append(c.Entries, entryOf(d))
	}
	return c, nil
}

// nextBatch returns deliveries with consecutive offsets, or none if none arrives within the timeout. The batch ends
// when its bodies reach maxBytes.
func (f *consumerFeed) nextBatch(timeout time.Duration, maxBytes int) (first uint64, batch []*amqp.Delivery, err error) {
	idle := time.NewTimer(timeout)
	defer idle.Stop()
	for size := 0; size < maxBytes && 2*len(batch) < f.prefetch; {
		if f.held == nil {
			select {
			case d, open := <-f.deliveries:
				if !open {
					return 0, nil, f.explain(amqp.ErrClosed)
				}
				f.held = &d
			case <-idle.C:
			}
		}
		if f.held == nil {
			break
		}
		offset, valid := f.held.Headers[headerOffset].(int64)
		if !valid {
			return 0, nil, f.explain(errors.New("a delivery has no offset"))
		}
		if len(batch) == 0 {
			first = uint64(offset)
		} else if uint64(offset) != first+uint64(len(batch)) {
			break
		}
		delete(f.held.Headers, headerOffset)
		batch = append(batch, f.held)
		size += len(f.held.Body)
		f.held = nil
		idle.Reset(pollInterval)
	}
	if len(batch) == 0 {
		return 0, nil, nil
	}
	err = f.Ack(batch[len(batch)-1].DeliveryTag, true) // it removes nothing from a stream
	if err != nil {
		return 0, nil, f.explain(err)
	}
	return first, batch, nil
}

// entryOf encodes a delivery as the target would encode its publish.
func entryOf(d *amqp.Delivery) stream.Entry {
	p := wire.PropertyList{
		Headers: tableOf(d.Headers), ContentType: d.ContentType, ContentEncoding: d.ContentEncoding, DeliveryMode: d.DeliveryMode,
		Priority: d.Priority, CorrelationID: d.CorrelationId, ReplyTo: d.ReplyTo, Expiration: d.Expiration,
		MessageID: d.MessageId, Type: d.Type, UserID: d.UserId, AppID: d.AppId,
	}
	if !d.Timestamp.IsZero() {
		p.Timestamp = uint64(d.Timestamp.Unix())
	}
	e := stream.Entry{Messages: 1, Header: wire.AppendHeaderPayload(nil, uint64(len(d.Body)), &p)}
	for _, text := range []string{d.Exchange, d.RoutingKey} {
		e.Envelope = append(append(e.Envelope, byte(len(text))), text...)
	}
	if value, is := d.Headers[headerFilterValue].(string); is {
		e.Filter, e.Filtered = []byte(value), true
	}
	e.Data = append(amqp10.AppendHead(make([]byte, 4), e.Envelope, e.Header, len(d.Body)), d.Body...)
	binary.BigEndian.PutUint32(e.Data, uint32(len(e.Data)-4))
	return e
}

func tableOf(t amqp.Table) (fields wire.Table) {
	for _, key := range slices.Sorted(maps.Keys(t)) {
		fields = append(fields, wire.Field{Key: key, Value: valueOf(t[key])})
	}
	return fields
}

// valueOf converts a value of the client library.
func valueOf(value any) wire.Value {
	switch v := value.(type) {
	case bool:
		return wire.Bool(v)
	case int8:
		return wire.Byte(v)
	case uint8:
		return wire.UnsignedByte(v)
	case int16:
		return wire.Short(v)
	case uint16:
		return wire.UnsignedShort(v)
	case int32:
		return wire.Int32(v)
	case uint32:
		return wire.Uint32(v)
	case int64:
		return wire.Long(v)
	case float32:
		return wire.Float(v)
	case float64:
		return wire.Double(v)
	case amqp.Decimal:
		return wire.Decimal(v.Scale, uint32(v.Value))
	case string:
		return wire.LongStr(v)
	case []byte:
		return wire.Binary(v)
	case time.Time:
		return wire.Timestamp(uint64(v.Unix()))
	case amqp.Table:
		return wire.TableOf(tableOf(v))
	case []any:
		values := make([]wire.Value, len(v))
		for i := range v {
			values[i] = valueOf(v[i])
		}
		return wire.ArrayOf(values...)
	}
	return wire.Void()
}
