package diskuse

// smallHeader is the size in bytes up to which a message's properties and headers are not counted.
const smallHeader = 256

// HeaderBytes returns what a content header of the given size adds to the stored bytes.
func HeaderBytes(size int) int { return max(size-smallHeader, 0) }

// Headers estimates the HeaderBytes of a queue, whose index has only the sizes of bodies. It covers the messages
// from the first large header on. Until then it is nil.
type Headers struct {
	messages int
	bytes    float64
}

// HeadersLike returns the estimate for a number of messages, from the header sizes of some.
func HeadersLike(sizes []int, messages int) *Headers {
	sum := 0
	for _, size := range sizes {
		sum += HeaderBytes(size)
	}
	if sum == 0 {
		return nil
	}
	return &Headers{messages, float64(sum) / float64(len(sizes)) * float64(messages)}
}

// With returns h with one more message.
func (h *Headers) With(size int) *Headers {
	if h == nil {
		if size <= smallHeader {
			return nil
		}
		h = new(Headers)
	}
	h.messages++
	h.bytes += float64(HeaderBytes(size))
	return h
}

// Shrink notes how many messages are left, and returns their bytes. It takes those that are gone for average ones.
func (h *Headers) Shrink(messages int) int64 {
	if h == nil {
		return 0
	}
	if messages < h.messages {
		h.bytes *= float64(messages) / float64(h.messages)
		h.messages = messages
	}
	return int64(h.bytes)
}
