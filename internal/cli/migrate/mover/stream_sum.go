package mover

import (
	"hash/crc32"

	"amqpd/internal/message/amqp10"
	"amqpd/internal/stream"
)

// Checksum identifies a message of a stream. Its low half covers the body. Its high half covers the whole message as it is
// read over AMQP 0-9-1, because the stream protocol encodes the properties differently. A half that is unknown is 0.
type Checksum uint64

// Differs reports whether two checksums are known to be of different messages.
func (c Checksum) Differs(other Checksum) bool {
	differ := func(a, b uint32) bool { return a != 0 && b != 0 && a != b }
	return differ(uint32(c), uint32(other)) || differ(uint32(c>>32), uint32(other>>32))
}

// halfOf returns half a Checksum. It is never 0, and leaves the sign bit clear.
func halfOf(data []byte) Checksum { return Checksum(crc32.ChecksumIEEE(data)>>1 | 1) }

// Summer computes checksums. The zero value is ready, and is not safe for concurrent use.
type Summer struct{ decoder amqp10.Decoder }

// Before returns the checksum of the last message of the entry that reaches the offset next.
func (s *Summer) Before(c *stream.Chunk, next uint64, overAMQP bool) (sum Checksum) {
	var e *stream.Entry
	for i, offset := 0, c.First; i < len(c.Entries) && offset < next; i++ {
		e = &c.Entries[i]
		offset += uint64(e.Messages)
	}
	if e == nil {
		return 0
	}
	left := e.Messages
	for encoded := range s.decoder.Messages(e.Data) {
		left--
		if left == 0 {
			_, _, body := s.decoder.Convert(encoded, "")
			sum = halfOf(body)
		}
	}
	if overAMQP {
		sum |= halfOf(e.Data) << 32
	}
	return sum
}
