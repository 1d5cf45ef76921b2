package mover

import (
	"cmp"
	"context"
	"errors"
	"time"

	"amqpd/internal/stream"
)

const (
	// quietTime is the pause after which a stream's last chunk counts as complete.
	quietTime = 250 * time.Millisecond
	// chunkBytes is the size at which deliveries of AMQP 0-9-1 end a chunk.
	chunkBytes = 256 << 10
)

// ErrGrowing means that a stream was read up to the end that it had at first, and has grown since.
var ErrGrowing = errors.New("it still receives messages on the source; stop its publishers")

// Stream describes a stream to read.
type Stream struct {
	Vhost, Name string
	// Address is the source's listener for the stream protocol, as host:port. Without one the stream is
	// read over AMQP 0-9-1, which does not tell the times of the messages.
	Address string
}

// feed delivers a stream's chunks, each with its offset on the source.
type feed interface {
	// next returns the next chunk, or nil if none begins within the timeout.
	next(timeout time.Duration) (*stream.Chunk, error)
	close()
}

// lastChunk stands for the offset of a stream's last chunk.
const lastChunk = -1

// NextOffset returns the offset after a chunk.
func NextOffset(c *stream.Chunk) uint64 {
	next := c.First
	for i := range c.Entries {
		next += uint64(c.Entries[i].Messages)
	}
	return next
}

// ReadStream calls each with the chunks of a stream on the source, from the one that has an offset or
// follows it, to the end. The offsets may have gaps. The stream keeps its messages.
func (m *Mover) ReadStream(ctx context.Context, s Stream, from uint64, each func(*stream.Chunk) error) error {
	end, err := m.StreamEnd(ctx, s)
	if err != nil || end <= from {
		return cmp.Or(ctx.Err(), err)
	}
	f, err := m.subscribe(ctx, s, int64(from))
	if err != nil {
		return err
	}
	defer f.close()
	for from < end {
		c, err := f.next(stepTimeout)
		if c == nil {
			return cmp.Or(ctx.Err(), err, errStalled)
		}
		from = NextOffset(c)
		if err := each(c); err != nil {
			return err
		}
	}
	if c, _ := f.next(quietTime); c != nil || from > end {
		return ErrGrowing
	}
	return nil
}

// IsCompressed reports whether an entry is a compressed batch, which RabbitMQ does not deliver over AMQP 0-9-1.
func IsCompressed(e *stream.Entry) bool {
	const batchBit, compressionBits = 0x80, 0x70
	return len(e.Data) > 0 && e.Data[0]&batchBit != 0 && e.Data[0]&compressionBits != 0
}

// BeginsBefore reports whether a stream on the source delivers a message below an offset. Silence means that the stream is
// empty, unless it is known to have messages.
func (m *Mover) BeginsBefore(ctx context.Context, s Stream, offset uint64, hasMessages bool) (bool, error) {
	f, err := m.subscribe(ctx, s, 0)
	if err != nil {
		return false, err
	}
	defer f.close()
	c, err := f.next(idleTimeout)
	if c == nil && err == nil && hasMessages {
		c, err = f.next(stepTimeout)
		if c == nil {
			return false, cmp.Or(err, errStalled)
		}
	}
	return c != nil && c.First < offset, err
}

// StreamEnd returns the offset after a stream's last message, or 0. RabbitMQ's statistics cannot tell it:
// they lag, and they count offsets that hold no message.
func (m *Mover) StreamEnd(ctx context.Context, s Stream) (end uint64, err error) {
	f, err := m.subscribe(ctx, s, lastChunk)
	if err != nil {
		return 0, err
	}
	defer f.close()
	for timeout, deadline := idleTimeout, time.Now().Add(idleTimeout); time.Now().Before(deadline); timeout = quietTime {
		c, err := f.next(timeout)
		if c == nil {
			return end, err
		}
		end = NextOffset(c)
	}
	return end, nil
}

func (m *Mover) subscribe(ctx context.Context, s Stream, offset int64) (feed, error) {
	if s.Address != "" {
		return subscribeChunks(ctx, m.Source, s, offset)
	}
	return consumeStream(ctx, m.sourceBroker(), s, offset, batchMessages)
}
