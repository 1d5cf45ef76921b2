package amqp

import "encoding/binary"

// Whole is a shortcut for the usual message: a basic.publish, its header and one body frame, which follow each other at the
// start of b. It does what Method, Header and Body would do with them, and returns their size. For all other input,
// valid or not, it returns 0, and the caller must go on frame by frame.
func (a *Assembler) Whole(b []byte, channel uint16, maxPayload uint32) (n int) {
	method, rest := cutFrame(b, FrameMethod, channel)
	if len(method) < methodIDSize || MethodID(binary.BigEndian.Uint32(method)) != MethodBasicPublish {
		return 0
	}
	header, rest := cutFrame(rest, FrameHeader, channel)
	body, rest := cutFrame(rest, FrameBody, channel)
	if len(body) == 0 || a.wants != 0 || len(a.body) > 0 {
		return 0
	}
	if maxPayload != 0 && max(len(method), len(header), len(body)) > int(maxPayload) || a.Max != 0 && uint64(len(body)) > a.Max {
		return 0
	}
	c := &a.content
	if !c.Header.parse(header) || c.Header.Class != ClassBasic || c.Header.Weight != 0 || c.Header.BodySize != uint64(len(body)) {
		return 0
	}
	if !c.Publish.parse(method[methodIDSize:]) {
		return 0
	}
	c.Method, c.Args, c.HeaderPayload, c.Body, c.TooLarge = MethodBasicPublish, method[methodIDSize:], header, body, false
	return len(b) - len(rest)
}

// cutFrame returns the payload of the first frame in b and the bytes behind it. Both are nil unless that frame is complete,
// and has the given type and channel.
func cutFrame(b []byte, typ byte, channel uint16) (payload, rest []byte) {
	if len(b) < frameHeaderSize || b[0] != typ || binary.BigEndian.Uint16(b[1:]) != channel {
		return nil, nil
	}
	end := frameHeaderSize + uint64(binary.BigEndian.Uint32(b[3:]))
	if uint64(len(b)) <= end || b[end] != FrameEnd {
		return nil, nil
	}
	return b[frameHeaderSize:end:end], b[end+1:]
}
