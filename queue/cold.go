package queue

// The middle of a backlog is cold: an entry is not accessed from the time it is a few thousand
// entries behind the tail until it is about to be delivered. Those chunks are packed (pack.go) to
// a byte or two per entry.
//
//	head                                                      tail
//	[chunk][chunk][packed][packed][packed] ... [packed][chunk][chunk]
//	|-- near.head -----|                              |-- near.tail -|
//
// A chunk is packed, including its unacknowledged entries, once the tail has moved on. touch
// unpacks it when the head reaches it or a consumer settles one of its entries. Only the most
// recently unpacked chunks stay unpacked; older ones are packed again. This matters in a priority
// queue, where each level visits the chunk separately, and when consumers hold very many messages.
//
// A queue shorter than the two ends together is never packed.

// near gives the number of chunks that stay unpacked at each end of a ring, and the number of recently
// unpacked chunks that are kept that way. Tests lower these values.
var near = struct{ tail, head, warm int }{tail: 32, head: 32, warm: 64}

// warmChunks is a circular buffer of the numbers of the most recently unpacked chunks.
type warmChunks struct {
	nums []uint64
	at   int // index of the oldest number once the buffer is full
}

// note adds a chunk number. If the buffer had size numbers or more, it returns the evicted one.
func (w *warmChunks) note(num uint64, size int) (old uint64, full bool) {
	if len(w.nums) < size {
		w.nums = append(w.nums, num)
		return 0, false
	}
	old = w.nums[w.at]
	w.nums[w.at] = num
	w.at = (w.at + 1) % len(w.nums)
	return old, true
}

// cool packs the chunk that is near.tail chunks before the tail, unless that chunk is close to the
// head.
func (r *ring) cool() {
	i := len(r.dir) - 1 - near.tail
	if i < r.first {
		return
	}
	if c := &r.dir[i]; r.levels != nil || c.num > r.read+uint64(near.head) || r.details != nil && c.num != r.read {
		c.cool()
		r.clipDetails(c.num)
	}
}

// touch unpacks c if necessary; c must not be a hole. It may pack another chunk, which invalidates
// pointers to entries of any chunk except the one being filled.
func (r *ring) touch(c *chunk) {
	if c.slots == nil {
		r.warmUp(c)
	}
}

// warmSize returns the number of recently unpacked chunks to keep that way. Waiting messages become due in any
// order, so each that a consumer holds is in a chunk of its own, which should stay unpacked until the acknowledgement.
// The turns of a fair queue jump through its backlog in the same way.
func (r *ring) warmSize() int {
	const scattered = 64 // times near.warm: 6 MB
	return min(max((r.count(markWaiting)+r.count(markLined))>>slotBits/4, near.warm), scattered*near.warm)
}

func (r *ring) warmUp(c *chunk) {
	c.slots = slotPool.Get().(*slots)
	c.packed.unpack(c.slots, c.live)
	c.packed = nil
	if r.warm == nil {
		r.warm = new(warmChunks)
	}
	if old, full := r.warm.note(c.num, r.warmSize()); full && old != c.num {
		if i := r.seek(old); i < len(r.dir) && r.dir[i].num == old && r.dir[i].slots != nil {
			r.dir[i].cool()
			r.clipDetails(old)
		}
	}
}

// coolIfWaiting packs c if it has only waiting messages, among very many. It will hardly be needed again before warmUp
// evicts it, and by then it would have left the processor's cache.
func (r *ring) coolIfWaiting(c *chunk) {
	if r.warmSize() > near.warm && c.num != r.next>>slotBits && c.live == r.detailsAt(c.num).marks[markWaiting] {
		c.cool()
		r.clipDetails(c.num)
	}
}

// cool packs the chunk if it has entries and packing saves enough memory.
func (c *chunk) cool() {
	if c.slots == nil || c.live == 0 {
		return
	}
	if p := pack(c.slots, c.live); p != nil {
		slotPool.Put(c.slots)
		c.slots, c.packed = nil, p
	}
}

// view returns the entries of c for reading; c must not be a hole. A packed chunk is decoded into
// spare.
func (c *chunk) view(spare *slots) *slots {
	if c.slots != nil {
		return c.slots
	}
	c.packed.unpack(spare, c.live)
	return spare
}
