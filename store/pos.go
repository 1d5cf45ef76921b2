package store

import "fmt"

// Pos is the position of a message: segment<<32 | offset. Zero means no message.
//
// A position stays valid as long as a reference to it is held, even if the store relocates the bytes.
// For a durable message it also stays valid across restarts. Segments numbered 1<<31 and above are
// in-memory chunks and do not survive a restart.
type Pos uint64

// LSN is a log sequence number, an offset into all bytes ever appended. Bytes that were appended
// before End() returned l are durable once Durable() >= l.
type LSN uint64

// transientSegment is the bit set in the segment number of a transient message.
const transientSegment = 1 << 31

// makePos builds a position from a segment number and an offset.
func makePos(segment, offset uint32) Pos { return Pos(segment)<<32 | Pos(offset) }

func (p Pos) segment() uint32 { return uint32(p >> 32) }
func (p Pos) offset() uint32  { return uint32(p) }

// Transient reports whether the message is transient and so does not survive a restart.
func (p Pos) Transient() bool { return p>>32&transientSegment != 0 }

// String formats p as segment:offset, or as mN:offset if p is transient.
func (p Pos) String() string {
	if p.Transient() {
		return fmt.Sprintf("m%d:%d", p.segment()&^transientSegment, p.offset())
	}
	return fmt.Sprintf("%d:%d", p.segment(), p.offset())
}
