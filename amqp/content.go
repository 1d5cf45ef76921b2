package amqp

import "math"

// Content is a method with its header and body, as collected by an Assembler. Its slices point into
// the read buffer or the Assembler, and are valid until the next call on the Assembler or the reuse of
// the read buffer.
type Content struct {
	// Method is the method that carried the content; in a broker, basic.publish.
	Method MethodID
	// Args holds the method's encoded arguments.
	Args []byte
	// Publish is the parsed form of Args if Method is basic.publish.
	Publish Publish
	// Header is the content header. Its properties have not been validated.
	Header Header
	// HeaderPayload is the complete payload of the header frame, for forwarding unchanged.
	HeaderPayload []byte
	// Body is the message body, or nil if TooLarge is set.
	Body []byte
	// TooLarge means that the body exceeded Assembler.Max and was discarded. Header.BodySize gives its
	// size.
	TooLarge bool
}

// keepBuffer is the size in bytes of the largest buffer that an Assembler keeps between contents.
const keepBuffer = 32 << 10

// Assembler gathers the content that follows a method on one channel:
//
//	      Method with content        Header            Body, last
//	idle ---------------------> header --> body ... ----------------> idle
//	                               \                                  /
//	                                `--- empty body -----------------'
//
// It avoids copying: a content that is entirely in the read buffer, with a single body frame, is
// never copied. Before reusing the buffer, the caller must call Keep on every Assembler that is
// Pending. Memory use depends on the bytes received, never on the size that a header announces
// (amqp-behaviour §1.7: an announced 1 TiB is accepted and costs nothing).
//
// An error is fatal to the connection, and the Assembler is unusable until Reset. The zero value
// is ready to use and accepts bodies of any size. An Assembler is not safe for concurrent use.
type Assembler struct {
	// Max is the maximum body size in bytes; 0 means no limit. A larger body is counted and discarded,
	// so that the caller can answer 406 once it has arrived, as RabbitMQ does (amqp-behaviour §5.1).
	Max uint64
	// Memory supplies buffers for bodies that span several frames. If it is nil, they are allocated on
	// the heap.
	Memory Memory

	wants byte // next expected frame type: FrameHeader, FrameBody, or 0 when idle
	// received counts the body bytes so far, up to the announced size.
	received uint64
	// overshot means that more bytes arrived than were announced; see Body.
	overshot bool
	content  Content
	// owned means that content.Args and HeaderPayload have been copied into frames.
	owned  bool
	frames []byte
	body   []byte
}

// Memory is a buffer pool. A buffer must not be used after Put.
type Memory interface {
	// Get returns an empty buffer with a capacity between n and 2n bytes.
	Get(n int) []byte
	// Spare is like Get, but returns nil instead of allocating.
	Spare(n int) []byte
	// Put returns a buffer to the pool. It also accepts nil and buffers that did not come from Get.
	Put(b []byte)
}

// heap is a Memory that always allocates and relies on the garbage collector.
type heap struct{}

func (heap) Get(n int) []byte { return make([]byte, 0, n) }
func (heap) Spare(int) []byte { return nil }
func (heap) Put([]byte)       {}

// Pending reports whether a header or body frame is expected.
func (a *Assembler) Pending() bool { return a.wants != 0 }

// Size returns the capacity of the Assembler's own buffers, in bytes.
func (a *Assembler) Size() int { return cap(a.frames) + cap(a.body) }

// Method must be called for every method frame on the channel. If the method carries content, the
// Assembler borrows args, and parses them for a basic.publish. The error is a 505 if a content frame
// was expected, or a 501 if a basic.publish cannot be decoded.
func (a *Assembler) Method(id MethodID, args []byte) error {
	if a.wants != 0 {
		return a.unexpected()
	}
	if id != MethodBasicPublish && !HasContent(id) {
		return nil
	}
	a.begin(id, args)
	if id == MethodBasicPublish {
		if !a.content.Publish.parse(args) {
			return DecodeError(id, args, ErrMalformed)
		}
	}
	a.wants = FrameHeader
	return nil
}

// begin starts a new content. It resets fields one by one, because it runs for every message and
// zeroing the whole struct would cost more than the rest of the work.
func (a *Assembler) begin(id MethodID, args []byte) {
	c := &a.content
	if c.Method != id {
		c.Publish = Publish{}
	}
	c.Method = id
	c.Args = args
	c.HeaderPayload = nil
	c.Body = nil
	c.TooLarge = false
	a.received = 0
	a.overshot = false
	a.owned = false
	if len(a.body) > 0 {
		a.Release()
	}
}

// Release returns the buffer of a large body to the pool. A completed content is valid until Release
// is called or the next content begins.
func (a *Assembler) Release() {
	if cap(a.body) > keepBuffer {
		a.memory().Put(a.body)
		a.body, a.content.Body = nil, nil // an idle channel must not keep it reachable
	}
	a.body = a.body[:0]
}

func (a *Assembler) memory() Memory {
	if a.Memory == nil {
		return heap{}
	}
	return a.Memory
}

// Header processes a header frame and borrows its payload. done means that the content is complete
// because its body is empty. The error is a 505 if the header is unexpected, has a non-zero weight or
// belongs to another class.
func (a *Assembler) Header(payload []byte) (done bool, err error) {
	if a.wants != FrameHeader {
		return false, a.unexpected()
	}
	c := &a.content
	h := &c.Header
	if !h.parse(payload) || h.Weight != 0 {
		return false, a.unexpected()
	}
	if class := c.Method.Class(); h.Class != class {
		return false, UnexpectedFrame(c.Method,
			"expected content header for class %d, got one for class %d instead", class, h.Class)
	}
	c.HeaderPayload = payload
	c.TooLarge = a.Max != 0 && h.BodySize > a.Max
	if a.owned {
		a.own()
	}
	if h.BodySize == 0 {
		a.wants = 0
		return true, nil
	}
	a.wants = FrameBody
	return false, nil
}

// Body processes a body frame. It borrows the payload if that is the whole body, and otherwise copies
// it. done means that the content is complete. The error is a 505 if no body frame was expected.
//
// RabbitMQ 3.10 does not report a body frame that exceeds the announced size. It discards that frame
// and all further body frames, and answers the next other frame on the channel with a 505
// (amqp-behaviour §1.7). Body does the same.
func (a *Assembler) Body(payload []byte) (done bool, err error) {
	if a.wants != FrameBody {
		return false, a.unexpected()
	}
	size := a.content.Header.BodySize
	if a.overshot || uint64(len(payload)) > size-a.received {
		a.overshot = true
		a.Release()
		return false, nil
	}
	a.received += uint64(len(payload))
	done = a.received == size
	switch {
	case a.content.TooLarge:
	case a.inPlace(payload):
		a.body = a.body[:len(a.body)+len(payload)]
		a.content.Body = a.body
	case uint64(len(payload)) == size:
		a.content.Body = payload
	default:
		a.grow(len(payload))
		a.body = append(a.body, payload...)
		a.content.Body = a.body
	}
	if done {
		a.wants = 0
	}
	return done, nil
}

// Space returns the place of the next body frame's payload, which has n bytes. The caller fills it and
// passes it to Body, which then copies nothing. The result is nil if Body would not keep the payload,
// or if memory would have to be allocated for more than has been received.
func (a *Assembler) Space(n int) []byte {
	if a.wants != FrameBody || a.overshot || a.content.TooLarge || uint64(n) > a.content.Header.BodySize-a.received {
		return nil
	}
	if a.received == 0 {
		if b := a.memory().Spare(a.size()); b != nil {
			a.memory().Put(a.body)
			a.body = b
		}
	}
	if n > cap(a.body)-len(a.body) && uint64(n) > a.received {
		return nil
	}
	a.grow(n)
	return a.body[len(a.body):][:n]
}

// inPlace reports whether payload is the result of Space.
func (a *Assembler) inPlace(payload []byte) bool {
	return len(a.body) < cap(a.body) && len(payload) > 0 && &payload[0] == &a.body[len(a.body):][:1][0]
}

// size returns the announced size of the body.
func (a *Assembler) size() int { return int(min(a.content.Header.BodySize, math.MaxInt)) }

// growth is the factor by which the buffer of a body grows.
const growth = 4

// grow makes room for n more bytes. It uses a pooled buffer of the full announced size if one is free.
// Otherwise it asks for at most growth times the size received so far, in steps that end at the full
// size, so that at most a third of the bytes are copied again.
func (a *Assembler) grow(n int) {
	need := len(a.body) + n
	if need <= cap(a.body) {
		return
	}
	size := a.size()
	m := a.memory()
	b := m.Spare(size)
	if b == nil {
		for size > growth*need {
			size = (size-1)/growth + 1
		}
		b = m.Get(size)
	}
	b = append(b, a.body...)
	m.Put(a.body)
	a.body = b
}

// Content returns the current content, which is complete once Header or Body has reported done.
func (a *Assembler) Content() *Content { return &a.content }

// Keep copies the borrowed parts of a pending content, so that the read buffer can be reused. It does
// nothing if no content is pending.
func (a *Assembler) Keep() {
	if a.wants != 0 && !a.owned {
		a.frames = a.frames[:0]
		a.owned = true
		a.own()
	}
}

// own copies the borrowed parts of the content into frames.
//
//	frames: | args | header payload |
func (a *Assembler) own() {
	c := &a.content
	args, header := len(c.Args), len(c.HeaderPayload)
	if len(a.frames) == 0 {
		a.frames = append(a.frames, c.Args...)
	}
	a.frames = append(a.frames[:args], c.HeaderPayload...)
	c.Args = a.frames[:args:args]
	if c.Method == MethodBasicPublish {
		c.Publish.parse(c.Args) // cannot fail: the same bytes were parsed before
	}
	if header > 0 {
		c.HeaderPayload = a.frames[args : args+header]
		c.Header.parse(c.HeaderPayload)
	}
}

// Reset discards any partial content and all references to borrowed memory.
func (a *Assembler) Reset() {
	a.Release()
	*a = Assembler{Max: a.Max, Memory: a.Memory, frames: emptied(a.frames), body: a.body}
}

// emptied truncates buf for reuse, or returns nil if it is too large to keep.
func emptied(buf []byte) []byte {
	if cap(buf) > keepBuffer {
		return nil
	}
	return buf[:0]
}

// unexpected returns the 505 for a frame of the wrong type.
func (a *Assembler) unexpected() *Error {
	id := a.content.Method
	switch a.wants {
	case FrameHeader:
		return UnexpectedFrame(id, "expected content header for class %d, got non content header frame instead", id.Class())
	case FrameBody:
		return UnexpectedFrame(id, "expected content body, got non content body frame instead")
	}
	return UnexpectedFrame(0, "expected method frame, got non method frame instead")
}
