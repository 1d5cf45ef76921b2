package amqp

// The type bytes of table fields (amqp-behaviour §11). KindLongAlias is read
// like KindLong, as a signed number, and never written.
const (
	KindBool          byte = 't'
	KindByte          byte = 'b'
	KindUnsignedByte  byte = 'B'
	KindShort         byte = 's'
	KindUnsignedShort byte = 'u'
	KindInt           byte = 'I'
	KindUnsignedInt   byte = 'i'
	KindLong          byte = 'l'
	KindLongAlias     byte = 'L'
	KindFloat         byte = 'f'
	KindDouble        byte = 'd'
	KindDecimal       byte = 'D'
	KindLongStr       byte = 'S'
	KindBinary        byte = 'x'
	KindArray         byte = 'A'
	KindTimestamp     byte = 'T'
	KindTable         byte = 'F'
	KindVoid          byte = 'V'
)

// fieldType describes a field type.
type fieldType struct {
	name string // as in error texts; "" marks an unknown type
	// width is the size of the value in bytes, or sized if it has a four-byte length prefix.
	width  int8
	number numberClass
}

// sized is the width of length-prefixed types.
const sized = -1

// numberClass says how the bytes of a fixed-width value are interpreted.
type numberClass uint8

const (
	notNumber numberClass = iota
	signed
	unsigned
	floating
)

// fieldTypes is indexed by type byte.
var fieldTypes = [256]fieldType{
	KindBool:          {"bool", 1, notNumber},
	KindByte:          {"byte", 1, signed},
	KindUnsignedByte:  {"unsignedbyte", 1, unsigned},
	KindShort:         {"short", 2, signed},
	KindUnsignedShort: {"unsignedshort", 2, unsigned},
	KindInt:           {"signedint", 4, signed},
	KindUnsignedInt:   {"unsignedint", 4, unsigned},
	KindLong:          {"long", 8, signed},
	KindLongAlias:     {"long", 8, signed},
	KindFloat:         {"float", 4, floating},
	KindDouble:        {"double", 8, floating},
	KindDecimal:       {"decimal", 5, notNumber},
	KindLongStr:       {"longstr", sized, notNumber},
	KindBinary:        {"binary", sized, notNumber},
	KindArray:         {"array", sized, notNumber},
	KindTimestamp:     {"timestamp", 8, notNumber},
	KindTable:         {"table", sized, notNumber},
	KindVoid:          {"void", 0, notNumber},
}

// TypeName returns the name of a field type in RabbitMQ's error texts (amqp-behaviour §4.2), such as
// "longstr" or "signedint". It returns "" for an unknown type.
func TypeName(kind byte) string { return fieldTypes[kind].name }

// readNumber decodes a fixed-width value. Signed types are sign-extended, so the low bytes of the
// result are always the wire bytes.
func readNumber(kind byte, b []byte) uint64 {
	var n uint64
	for _, c := range b {
		n = n<<8 | uint64(c)
	}
	if fieldTypes[kind].number == signed {
		shift := 64 - 8*uint(len(b))
		n = uint64(int64(n<<shift) >> shift)
	}
	return n
}

// finite reports whether an encoded float or double is neither NaN nor infinite. Both have an exponent
// of all ones.
func finite(kind byte, b []byte) bool {
	if kind == KindFloat {
		return b[0]&0x7F != 0x7F || b[1]&0x80 == 0
	}
	return b[0]&0x7F != 0x7F || b[1]&0xF0 != 0xF0
}
