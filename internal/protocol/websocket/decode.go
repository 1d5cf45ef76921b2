package websocket

import (
	"encoding/binary"
	"math"
	"math/bits"
	"unicode/utf8"

	"amqpd/internal/protocol"
)

// The first two bytes of a frame (RFC 6455, section 5.2).
const (
	opContinuation = 0x0
	opText         = 0x1
	opBinary       = 0x2
	opClose        = 0x8
	opPing         = 0x9
	opPong         = 0xa

	opBits       = 0x0f
	reservedBits = 0x70
	finalBit     = 0x80

	maskedBit = 0x80
	size16    = 126 // the size follows in two bytes
	size64    = 127 // in eight
)

// Status codes of a close frame.
const (
	closeNormal        = 1000
	closeProtocolError = 1002
	closeInvalidData   = 1007
)

var notUTF8 = &closeFrame{code: closeInvalidData, reason: "text is not valid UTF-8"}

// input turns frames into a stream of payload, within the broker's read buffer. Between two Decode calls that holds:
//
//	| payload that the inner codec has not used | gap | an incomplete header or control frame |
//	0                                         plain   raw
//
// The gap is what removed headers have left. New payload moves left across it.
type input struct {
	plain, raw int
	left       uint64 // payload bytes of the current frame that are yet to arrive
	mask       uint32 // little-endian, rotated so that it starts at the next of those
	fragmented bool   // a message has begun and not ended
	isText     bool   // the current message is text
	text       textCheck
	held       int // of the inner codec's last Progress
}

// pinger answers pings.
type pinger interface{ ping(payload []byte) }

// unwrap returns all payload in b that the inner codec has not used. It stops at a close frame or an invalid frame,
// and then also returns the close frame to answer with, which has a reason only in the second case.
func (in *input) unwrap(b []byte, to pinger) (payload []byte, end *closeFrame) {
	for in.raw < len(b) && end == nil {
		if in.left > 0 {
			n := int(min(in.left, uint64(len(b)-in.raw)))
			in.mask = unmask(b[in.plain:], b[in.raw:in.raw+n], in.mask)
			if in.isText && !in.text.add(b[in.plain:in.plain+n], !in.fragmented && in.left == uint64(n)) {
				return b[:in.plain], notUTF8
			}
			in.plain, in.raw, in.left = in.plain+n, in.raw+n, in.left-uint64(n)
			continue
		}
		var used int
		if used, end = in.header(b[in.raw:], to); used == 0 {
			break
		}
		in.raw += used
	}
	return b[:in.plain], end
}

// header handles the header of a data frame, or a whole control frame. It uses nothing if that is incomplete.
func (in *input) header(b []byte, to pinger) (used int, end *closeFrame) {
	if len(b) < 2 {
		return 0, nil
	}
	if why := in.check(b[0], b[1]); why != "" {
		return 0, &closeFrame{code: closeProtocolError, reason: why}
	}
	op, size := b[0]&opBits, uint64(b[1]&^maskedBit)
	switch used = 6; {
	case size == size16:
		used += 2
	case size == size64:
		used += 8
	case op >= opClose:
		used += int(size)
	}
	switch {
	case len(b) < used:
		return 0, nil
	case op >= opClose:
		unmask(b[6:], b[6:used], binary.LittleEndian.Uint32(b[2:]))
		return used, control(op, b[6:used], to)
	case size == size16:
		size = uint64(binary.BigEndian.Uint16(b[2:]))
	case size == size64:
		if size = binary.BigEndian.Uint64(b[2:]); size > math.MaxInt64 {
			return 0, &closeFrame{code: closeProtocolError, reason: "invalid frame size"}
		}
	}
	in.left, in.mask, in.fragmented = size, binary.LittleEndian.Uint32(b[used-4:]), b[0]&finalBit == 0
	if op != opContinuation {
		in.isText = op == opText
	}
	if in.isText && size == 0 && !in.text.add(nil, !in.fragmented) {
		return 0, notUTF8
	}
	return used, nil
}

// check returns what is wrong with the first two bytes of a frame, or "".
func (in *input) check(first, second byte) string {
	switch op := first & opBits; {
	case first&reservedBits != 0:
		return "reserved bits are set"
	case second&maskedBit == 0:
		return "a client's frame must be masked"
	case op > opBinary && op < opClose, op > opPong:
		return "unknown opcode"
	case op >= opClose && (first&finalBit == 0 || second&^maskedBit >= size16):
		return "a control frame is fragmented or too long"
	case op < opClose && in.fragmented != (op == opContinuation):
		return "fragments are out of order"
	}
	return ""
}

// control handles a control frame.
func control(op byte, payload []byte, to pinger) *closeFrame {
	switch {
	case op == opPing:
		to.ping(payload)
	case op == opClose && len(payload) == 0:
		return &closeFrame{code: closeNormal}
	case op == opClose && len(payload) > 2 && !utf8.Valid(payload[2:]):
		return notUTF8
	case op == opClose && len(payload) > 1 && sendable(binary.BigEndian.Uint16(payload)):
		return &closeFrame{code: binary.BigEndian.Uint16(payload)}
	case op == opClose:
		return &closeFrame{code: closeProtocolError, reason: "invalid close code"}
	}
	return nil
}

// sendable reports whether a close frame may have this status code.
func sendable(code uint16) bool {
	return code >= 1000 && code <= 1003 || code >= 1007 && code <= 1014 || code >= 3000 && code <= 4999
}

// unmask copies src to dst, which may overlap it from the left, and returns the mask for the bytes that follow.
func unmask(dst, src []byte, mask uint32) uint32 {
	wide := uint64(mask)<<32 | uint64(mask)
	for ; len(src) >= 8; dst, src = dst[8:], src[8:] {
		binary.LittleEndian.PutUint64(dst, binary.LittleEndian.Uint64(src)^wide)
	}
	for i, c := range src {
		dst[i], mask = c^byte(mask), bits.RotateLeft32(mask, -8)
	}
	return mask
}

// gapShare is how many times larger than the gap the waiting payload must be for the gap to stay. Closing it at every
// read would copy a large message once per fragment.
const gapShare = 8

// keep converts the inner codec's progress to that in b. It leaves the used payload unchanged, which may be published.
func (in *input) keep(b []byte, p protocol.Progress) protocol.Progress {
	rest, gap := in.plain-p.Used, in.raw-in.plain
	if gap > rest/gapShare {
		copy(b[p.Used+gap:], b[p.Used:in.plain])
		p.Used, gap = p.Used+gap, 0
	}
	in.plain, in.raw = rest, rest+gap
	return protocol.Progress{Used: p.Used, Need: p.Need + p.Need/gapShare, Held: in.held}
}
