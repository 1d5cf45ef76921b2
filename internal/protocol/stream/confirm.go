package stream

import (
	"cmp"
	"encoding/binary"
	"slices"
)

// unconfirmed holds the publishing ids of the calls of Publish that have no outcome yet. The broker
// confirms calls, and the client expects the ids that it chose.
type unconfirmed struct {
	runs []run // in the order of the calls
	head int   // runs[:head] are done
}

// run is consecutive publishing ids of one call.
type run struct {
	first uint64
	call  uint32
	count uint32 // 0 once its outcome was sent
}

// keptRuns is the capacity that a publisher keeps when all is confirmed.
const keptRuns = 1024

func (u *unconfirmed) size() int { return len(u.runs) - u.head }

func (u *unconfirmed) add(call uint32, first uint64, count int) {
	if last := len(u.runs) - 1; last >= u.head {
		if r := &u.runs[last]; r.call == call && r.first+uint64(r.count) == first {
			r.count += uint32(count)
			return
		}
	}
	if len(u.runs) == cap(u.runs) && u.head > len(u.runs)/2 {
		u.runs, u.head = slices.Delete(u.runs, 0, u.head), 0
	}
	u.runs = append(u.runs, run{first, call, uint32(count)})
}

// take moves the ids of the calls from first to last into out. Calls are compared by their distance,
// because their numbers wrap around.
func (u *unconfirmed) take(first, last uint32, out *outcomes) {
	at, _ := slices.BinarySearchFunc(u.runs[u.head:], first, func(r run, call uint32) int { return int(int32(r.call - call)) })
	for at += u.head; at < len(u.runs) && int32(u.runs[at].call-last) <= 0; at++ {
		out.add(u.runs[at].first, int(u.runs[at].count))
		u.runs[at].count = 0
	}
	for u.head < len(u.runs) && u.runs[u.head].count == 0 {
		u.head++
	}
	if u.head == len(u.runs) {
		if u.runs, u.head = u.runs[:0], 0; cap(u.runs) > keptRuns {
			u.runs = nil
		}
	}
}

// outcomes writes PublishConfirm frames, or PublishError frames with one code.
type outcomes struct {
	b         []byte
	publisher uint8
	result    code
	most      int // ids in a frame
	at        int // where the open frame begins in b
	count     int // of its ids; 0 if no frame is open
}

const (
	outcomesHead = frameHead + 1 + 4 // with the publisher and the count
	outcomeSize  = 8 + 2             // with the code of an error
)

// outcomes returns a writer that appends to b, and keeps its frames within the client's frame size.
func (c *conn) outcomes(b []byte, publisher uint8, result code) outcomes {
	frameMax := int(min(cmp.Or(c.client.FrameMax, DefaultFrameMax), DefaultFrameMax))
	return outcomes{b: b, publisher: publisher, result: result, most: max(1, (frameMax-outcomesHead)/outcomeSize)}
}

// add adds count consecutive ids.
func (o *outcomes) add(id uint64, count int) {
	for count > 0 {
		if o.count == 0 {
			key := uint16(keyPublishConfirm)
			if o.result != codeOK {
				key = keyPublishError
			}
			o.at, o.b = len(o.b), frame(appendHead(o.b, key, 1, 0)).u8(o.publisher).count(0)
		}
		n := min(count, o.most-o.count)
		b := frame(slices.Grow(o.b, n*outcomeSize))
		for range n {
			if b = b.u64(id); o.result != codeOK {
				b = b.code(o.result)
			}
			id++
		}
		if o.b, o.count, count = b, o.count+n, count-n; o.count == o.most {
			o.end()
		}
	}
}

// end completes the open frame and returns all that was written.
func (o *outcomes) end() []byte {
	if o.count > 0 {
		binary.BigEndian.PutUint32(o.b[o.at:], uint32(len(o.b)-o.at-4))
		binary.BigEndian.PutUint32(o.b[o.at+outcomesHead-4:], uint32(o.count))
		o.count = 0
	}
	return o.b
}

// frames is any number of complete frames.
type frames []byte

// Append implements [protocol.Method].
func (f frames) Append(b []byte, _ uint16) []byte { return append(b, f...) }
