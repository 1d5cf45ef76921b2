package archive

import (
	"encoding/binary"
	"math"

	"amqpd/internal/plumbing/varint"
)

// Item is one item of a stream's block.
type Item struct {
	Kind  ItemKind
	Value uint64
	Data  []byte
}

// ItemKind says what an Item holds.
type ItemKind uint8

// The kinds of Item. A stream's chunks come first, in order, and its End is last.
const (
	Chunk    ItemKind = iota // Data is a record of package stream, with Value messages
	Sequence                 // Value is the sequence of the producer named Data
	Offset                   // Value is the offset stored under the name Data
	End                      // Value is the offset of the stream's next message

	// Only an increment has these. It has sequences, stored offsets and the End only if no chunk is lacking.
	Restart // comes first if the standby's chunks are not those of the stream, and must be dropped
	Mark    // comes after the chunks; see StreamMark
)

// Append appends the item to a block.
func (it Item) Append(block []byte) []byte {
	block = binary.AppendUvarint(append(block, byte(it.Kind)), it.Value)
	return append(binary.AppendUvarint(block, uint64(len(it.Data))), it.Data...)
}

// ParseItems returns the items of a stream's block, whose data points into it, and the number of messages.
func ParseItems(block []byte) (items []Item, messages int, err error) { return parseItems(block, End) }

// ParseIncrementItems is ParseItems for a block of an increment.
func ParseIncrementItems(block []byte) (items []Item, messages int, err error) {
	return parseItems(block, Mark)
}

func parseItems(block []byte, last ItemKind) (items []Item, messages int, err error) {
	for r := varint.NewReader(block); r.Len() > 0; {
		kind, value, data := ItemKind(r.Uint8()), r.Uvarint(), r.Prefixed()
		if r.Failed() || kind > last || (kind == Chunk && value > math.MaxUint32) {
			return nil, 0, errBlock
		}
		items = append(items, Item{kind, value, data})
		if kind == Chunk {
			messages += int(value)
		}
	}
	return items, messages, nil
}
