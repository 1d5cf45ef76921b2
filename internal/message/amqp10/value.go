package amqp10

import (
	"encoding/binary"
	"iter"
)

// The format codes of AMQP 1.0 (part 1, section 1.6). The high four bits give the size of a value.
const (
	CodeDescribed  = 0x00
	CodeNull       = 0x40
	CodeTrue       = 0x41
	CodeFalse      = 0x42
	CodeUint0      = 0x43
	CodeUlong0     = 0x44
	CodeList0      = 0x45
	CodeUbyte      = 0x50
	CodeByte       = 0x51
	CodeSmallUint  = 0x52
	CodeSmallUlong = 0x53
	CodeSmallInt   = 0x54
	CodeSmallLong  = 0x55
	CodeBool       = 0x56
	CodeUshort     = 0x60
	CodeShort      = 0x61
	CodeUint       = 0x70
	CodeInt        = 0x71
	CodeFloat      = 0x72
	CodeChar       = 0x73
	CodeDecimal32  = 0x74
	CodeUlong      = 0x80
	CodeLong       = 0x81
	CodeDouble     = 0x82
	CodeTimestamp  = 0x83
	CodeDecimal64  = 0x84
	CodeDecimal128 = 0x94
	CodeUUID       = 0x98
	CodeBinary     = 0xa0
	CodeString     = 0xa1
	CodeSymbol     = 0xa3
	CodeList       = 0xc0
	CodeMap        = 0xc1
	CodeArray      = 0xe0

	// wide is set in a code from CodeBinary on if its size and count have four bytes instead of one.
	wide = 0x10
)

// The descriptors of a message's sections (part 3, section 3.2).
const (
	SectionHeader = 0x70 + iota
	SectionDeliveryAnnotations
	SectionAnnotations
	SectionProperties
	SectionApplication
	SectionData
	SectionSequence
	SectionValue
	SectionFooter
)

// The indexes of the fields of the properties section.
const (
	FieldMessageID       = 0
	FieldUserID          = 1
	FieldTo              = 2
	FieldSubject         = 3
	FieldReplyTo         = 4
	FieldCorrelationID   = 5
	FieldContentType     = 6
	FieldContentEncoding = 7
	FieldExpiry          = 8
	FieldCreationTime    = 9
	FieldGroupID         = 10
)

// The annotations for what AMQP 1.0 has no field for.
const (
	keyExchange   = "x-exchange"
	keyRoutingKey = "x-routing-key"
	keyType       = "x-basic-type"
	keyOffset     = "x-stream-offset"
	keyDeaths     = "x-opt-deaths"
	keyCC         = "x-cc"
)

const (
	queuePrefix = "/queues/"  // turns a queue's name into an address
	uuidPrefix  = "urn:uuid:" // marks an id that is a UUID

	// maxDepth is the deepest nesting of lists, maps and descriptors that is converted.
	maxDepth = 32
)

// Value is an encoded value that points into its message. The zero value is an absent one.
type Value struct {
	Code byte   // without the bit wide
	long bool   // code had the bit wide
	Data []byte // what follows the code and the size
}

// Next reads the value at the front of b. A described value is read without its descriptor.
func Next(b []byte) (v Value, rest []byte, ok bool) {
	code, b, ok := constructor(b, 0)
	if !ok {
		return Value{}, nil, false
	}
	return read(code, b)
}

// constructor reads a format code, after any descriptors.
func constructor(b []byte, depth int) (code byte, rest []byte, ok bool) {
	for ; len(b) > 0 && depth <= maxDepth; depth++ {
		if b[0] != CodeDescribed {
			return b[0], b[1:], true
		}
		if code, b, ok = constructor(b[1:], depth+1); ok {
			_, b, ok = read(code, b)
		}
		if !ok {
			break
		}
	}
	return 0, nil, false
}

// read reads a value whose format code is known.
func read(code byte, b []byte) (v Value, rest []byte, ok bool) {
	var size uint64
	switch class := code >> 4; {
	case class < 4:
		return Value{}, nil, false
	case class < 0xa:
		size = 1 << (class - 4) >> 1
	default:
		v.long, code = code&wide != 0, code&^wide
		if size, b, ok = length(b, v.long); !ok {
			return Value{}, nil, false
		}
	}
	if size > uint64(len(b)) {
		return Value{}, nil, false
	}
	v.Code, v.Data = code, b[:size]
	return v, b[size:], true
}

// length reads a size or a count.
func length(b []byte, long bool) (n uint64, rest []byte, ok bool) {
	switch {
	case long && len(b) >= 4:
		return uint64(binary.BigEndian.Uint32(b)), b[4:], true
	case !long && len(b) >= 1:
		return uint64(b[0]), b[1:], true
	}
	return 0, nil, false
}

// bits returns the bytes of a number of at most 64 bits.
func (v Value) bits() (n uint64) {
	for _, c := range v.Data {
		n = n<<8 | uint64(c)
	}
	return n
}

// Unsigned returns the value and true if v is an unsigned integer.
func (v Value) Unsigned() (uint64, bool) {
	switch v.Code {
	case CodeUint0, CodeUlong0, CodeUbyte, CodeSmallUint, CodeSmallUlong, CodeUshort, CodeUint, CodeUlong:
		return v.bits(), true
	}
	return 0, false
}

// Signed returns the value of a signed integer or a timestamp.
func (v Value) Signed() int64 {
	shift := 64 - 8*len(v.Data)
	return int64(v.bits()<<shift) >> shift
}

// IsTrue reports whether v is the boolean true.
func (v Value) IsTrue() bool { return v.Code == CodeTrue || v.Code == CodeBool && v.Data[0] != 0 }

// IsBool reports whether v is a boolean.
func (v Value) IsBool() bool { return v.Code == CodeTrue || v.Code == CodeFalse || v.Code == CodeBool }

// IsText reports whether v is a string or a symbol.
func (v Value) IsText() bool { return v.Code == CodeString || v.Code == CodeSymbol }

// Absent reports whether v is missing or null.
func (v Value) Absent() bool { return v.Code == 0 || v.Code == CodeNull }

// Elements reads the elements of a list, a map or an array.
type Elements struct {
	Left uint64
	code byte // of every element of an array; 0 if each has its own
	rest []byte
}

// Elements returns false if v is not compound, or is malformed. Null has no elements.
func (v Value) Elements() (e Elements, ok bool) {
	switch v.Code {
	case CodeNull, CodeList0:
		return e, true
	case CodeList, CodeMap, CodeArray:
		e.Left, e.rest, ok = length(v.Data, v.long)
	}
	if ok && v.Code == CodeArray && e.Left > 0 {
		e.code, e.rest, ok = constructor(e.rest, 0)
	}
	return e, ok
}

// Next returns the next element, or false if there is none or it is malformed.
func (e *Elements) Next() (v Value, ok bool) {
	if e.Left == 0 {
		return Value{}, false
	}
	e.Left--
	if e.code != 0 {
		v, e.rest, ok = read(e.code, e.rest)
	} else {
		v, e.rest, ok = Next(e.rest)
	}
	return v, ok
}

// Fields reads the first elements of a list into dst, and reports whether they are well formed.
func (v Value) Fields(dst []Value) bool {
	e, ok := v.Elements()
	for i := 0; ok && e.Left > 0 && i < len(dst); i++ {
		dst[i], ok = e.Next()
	}
	return ok
}

// NextEncoded is Next for a list or a map, and also returns the element's encoding with its descriptor.
func (e *Elements) NextEncoded() (v Value, encoded []byte, ok bool) {
	before := e.rest
	if v, ok = e.Next(); !ok {
		return Value{}, nil, false
	}
	return v, before[:len(before)-len(e.rest)], true
}

// Pair is an entry of a map.
type Pair struct {
	Key, Value               Value
	EncodedKey, EncodedValue []byte
}

// Append appends the entry as it was encoded.
func (p Pair) Append(b []byte) []byte { return append(append(b, p.EncodedKey...), p.EncodedValue...) }

// Pairs yields the entries of a map, up to one that is malformed. Another value has none.
func (v Value) Pairs() iter.Seq[Pair] {
	return func(yield func(Pair) bool) {
		for e, ok := v.Elements(); ok && v.Code == CodeMap; {
			var p Pair
			p.Key, p.EncodedKey, _ = e.NextEncoded()
			p.Value, p.EncodedValue, ok = e.NextEncoded()
			ok = ok && yield(p)
		}
	}
}

// Get returns the value of a map's key, which may be a string or a symbol.
func (v Value) Get(key string) Value {
	for p := range v.Pairs() {
		if p.Key.IsText() && string(p.Key.Data) == key {
			return p.Value
		}
	}
	return Value{}
}

// Described reads a value with its descriptor.
func Described(b []byte) (descriptor, v Value, rest []byte, ok bool) {
	if len(b) == 0 || b[0] != CodeDescribed {
		return Value{}, Value{}, nil, false
	}
	descriptor, rest, _ = Next(b[1:])
	v, rest, ok = Next(rest)
	return descriptor, v, rest, ok
}

// maxEmptyElements limits the elements of an array that take no bytes.
const maxEmptyElements = 256

// WellFormed reports whether all of v can be decoded, and is nested at most maxDepth deep.
func (v Value) WellFormed() bool { return v.wellFormed(1) }

func (v Value) wellFormed(depth int) bool {
	if v.Code < CodeList {
		return true
	}
	e, ok := v.Elements()
	ok = ok && depth <= maxDepth && e.Left <= uint64(len(v.Data))+maxEmptyElements && (v.Code != CodeMap || e.Left%2 == 0)
	if e.code>>4 == CodeNull>>4 { // its elements have no bytes, so visiting them would cost more than their size
		return ok
	}
	for ok && e.Left > 0 {
		element, found := e.Next()
		ok = found && element.wellFormed(depth+1)
	}
	return ok
}
