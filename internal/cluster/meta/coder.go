package meta

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"amqpd/amqp"
	"amqpd/internal/policy"
)

// coder encodes the fields of a command or record to buf, or decodes them from it. Each type lists its
// fields once, in its code method, so encoding and decoding cannot diverge.
//
//	string, bytes   uvarint length, bytes
//	bool            one byte, 0 or 1
//	uint64, uint32  uvarint
//	int64, int      zigzag varint
//	list            uvarint count, items
//	table           uvarint length, the fields as on the wire
//	definition      uvarint count, (key, value) sorted by key; value: see tag*
//
// Encoding must not modify any field, because other goroutines read the same objects concurrently.
type coder struct {
	buf     []byte // the output so far, or the remaining input
	reading bool
	err     error // first decoding error; later reads return zero values

	// names interns the strings decoded by name, which matters when loading a million bindings. If it
	// is nil, strings are not shared.
	names map[string]string
}

func (c *coder) fail(what string) {
	if c.err == nil {
		c.err = fmt.Errorf("%w: %s", ErrDecode, what)
	}
	c.buf = nil
}

// end returns the decoding error, which includes leftover input.
func (c *coder) end() error {
	if c.err == nil && len(c.buf) > 0 {
		c.fail("trailing bytes")
	}
	return c.err
}

func (c *coder) uint8(b *byte) {
	if !c.reading {
		c.buf = append(c.buf, *b)
		return
	}
	*b = 0
	if len(c.buf) == 0 {
		c.fail("too short")
		return
	}
	*b, c.buf = c.buf[0], c.buf[1:]
}

func (c *coder) boolean(b *bool) {
	if !c.reading {
		flag := byte(0)
		if *b {
			flag = 1
		}
		c.buf = append(c.buf, flag)
		return
	}
	var flag byte
	c.uint8(&flag)
	if flag > 1 {
		c.fail("bool")
	}
	*b = flag == 1
}

func (c *coder) uint64(n *uint64) {
	if !c.reading {
		c.buf = binary.AppendUvarint(c.buf, *n)
		return
	}
	v, size := binary.Uvarint(c.buf)
	if size <= 0 {
		c.fail("number")
		*n = 0
		return
	}
	*n, c.buf = v, c.buf[size:]
}

func (c *coder) uint32(n *uint32) {
	wide := uint64(*n)
	c.uint64(&wide)
	if c.reading {
		*n = uint32(wide)
	}
}

func (c *coder) int64(n *int64) {
	zigzag := uint64(*n)<<1 ^ uint64(*n>>63)
	c.uint64(&zigzag)
	if c.reading {
		*n = int64(zigzag>>1) ^ -int64(zigzag&1)
	}
}

func (c *coder) int(n *int) {
	wide := int64(*n)
	c.int64(&wide)
	if c.reading {
		*n = int(wide)
	}
}

// count codes the length of a list. Each item takes at least one byte, so a count larger than the
// remaining input is rejected before anything is allocated.
func (c *coder) count(n int) int {
	wide := uint64(n)
	c.uint64(&wide)
	if c.reading && wide > uint64(len(c.buf)) {
		c.fail("length")
		return 0
	}
	return int(wide)
}

// listLength encodes the length of a list, or decodes it and allocates the list. An empty list decodes
// as nil.
func listLength[T any](c *coder, list *[]T) {
	n := c.count(len(*list))
	if !c.reading {
		return
	}
	*list = nil
	if n > 0 {
		*list = make([]T, n)
	}
}

// take reads a length-prefixed byte string. The result aliases the buffer.
func (c *coder) take() []byte {
	n := c.count(0)
	taken := c.buf[:n]
	c.buf = c.buf[n:]
	return taken
}

func (c *coder) str(s *string) {
	if c.reading {
		*s = string(c.take())
		return
	}
	c.count(len(*s))
	c.buf = append(c.buf, *s...)
}

// name is like str, for strings that repeat often.
func (c *coder) name(s *string) {
	if !c.reading || c.names == nil {
		c.str(s)
		return
	}
	raw := c.take()
	shared, ok := c.names[string(raw)]
	if !ok {
		shared = string(raw)
		c.names[shared] = shared
	}
	*s = shared
}

func (c *coder) bytes(b *[]byte) {
	if c.reading {
		*b = slices.Clone(c.take())
		return
	}
	c.count(len(*b))
	c.buf = append(c.buf, *b...)
}

func (c *coder) strs(list *[]string) {
	listLength(c, list)
	for i := range *list {
		c.str(&(*list)[i])
	}
}

func (c *coder) limits(list *[]Limit) {
	listLength(c, list)
	for i := range *list {
		(*list)[i].code(c)
	}
}

func (c *coder) table(t *amqp.Table) {
	if c.reading {
		parsed, err := amqp.ParseTable(c.take())
		if err != nil {
			c.fail(err.Error())
		}
		*t = parsed
		return
	}
	if len(*t) == 0 {
		c.count(0)
		return
	}
	raw := t.Append(nil)[tableLength:]
	c.bytes(&raw)
}

// tableLength is the size of a table's length prefix on the wire.
const tableLength = 4

// Type tags for the values in a policy definition.
const (
	tagNull byte = iota
	tagFalse
	tagTrue
	tagInteger // int64
	tagFloat   // uint64 of the IEEE bits
	tagText    // string
	tagList    // count, values
	tagObject  // definition
)

// maxDepth limits the nesting of a decoded definition. encoding/json has the same limit, so every
// encoded definition can be decoded.
const maxDepth = 10_000

func (c *coder) definition(d *policy.Definition) {
	object := map[string]any(*d)
	c.object(&object, 0)
	if c.reading {
		*d = object
	}
}

func (c *coder) object(o *map[string]any, depth int) {
	n := c.count(len(*o))
	if !c.reading {
		for _, key := range sortedKeys(*o) {
			c.str(&key)
			c.writeValue((*o)[key], depth)
		}
		return
	}
	*o = make(map[string]any, n)
	last := ""
	for i := range n {
		var key string
		c.str(&key)
		if i > 0 && key <= last {
			c.fail("keys of a definition out of order")
		}
		(*o)[key], last = c.readValue(depth), key
	}
}

// writeValue encodes a value of one of the types allowed in a policy.Definition.
func (c *coder) writeValue(value any, depth int) {
	tag := func(b byte) { c.buf = append(c.buf, b) }
	switch v := value.(type) {
	case nil:
		tag(tagNull)
	case bool:
		if v {
			tag(tagTrue)
		} else {
			tag(tagFalse)
		}
	case int64:
		tag(tagInteger)
		c.int64(&v)
	case float64:
		tag(tagFloat)
		bits := math.Float64bits(v)
		c.uint64(&bits)
	case string:
		tag(tagText)
		c.str(&v)
	case []any:
		tag(tagList)
		c.count(len(v))
		for _, item := range v {
			c.writeValue(item, depth+1)
		}
	case map[string]any:
		tag(tagObject)
		c.object(&v, depth+1)
	default:
		panic(fmt.Sprintf("BUG: meta: %T in a policy definition", value))
	}
}

func (c *coder) readValue(depth int) any {
	if depth > maxDepth {
		c.fail("definition nested too deeply")
	}
	var tag byte
	c.uint8(&tag)
	switch tag {
	case tagNull:
		return nil
	case tagFalse, tagTrue:
		return tag == tagTrue
	case tagInteger:
		var n int64
		c.int64(&n)
		return n
	case tagFloat:
		var bits uint64
		c.uint64(&bits)
		return math.Float64frombits(bits)
	case tagText:
		var s string
		c.str(&s)
		return s
	case tagList:
		list := make([]any, c.count(0))
		for i := range list {
			list[i] = c.readValue(depth + 1)
		}
		return list
	case tagObject:
		var o map[string]any
		c.object(&o, depth+1)
		return o
	}
	c.fail("value of a definition")
	return nil
}

func sortedKeys(o map[string]any) []string {
	keys := make([]string, 0, len(o))
	for key := range o {
		keys = append(keys, key)
	}
	slices.Sort(keys)
	return keys
}
