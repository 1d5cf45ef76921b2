package message

import "encoding/binary"

// A publisher of the stream protocol sends many encoded messages in one frame. The broker passes that
// list on as the body of a single message, whose content header is marked. Each element is
//
//	number u64, filter value (only in a filtered list: length i16, or -1 for none, and bytes), entry
//
// An entry is a length u32 and a message, or a sub-batch, whose first bit is set:
//
//	flags u8, messages u16, unpacked length u32, length u32, packed messages

// BatchHead is the size in bytes of a sub-batch without its messages.
const BatchHead = 11

// Entry is one element of a list.
type Entry struct {
	Number   uint64 // chosen by the publisher
	Filter   []byte
	Filtered bool   // it has a filter value, which may be empty
	Data     []byte // the entry, with its length or head
	Messages int
}

// IsBatch reports whether the entry is a sub-batch.
func (e *Entry) IsBatch() bool { return e.Data[0]&0x80 != 0 }

// Entries reads a list in place.
type Entries struct {
	List     []byte // the unread rest
	Filtered bool   // the elements have filter values
}

// Next reads the next element into e. It returns false at the end of the list, and at a malformed
// element, which stays in List.
func (l *Entries) Next(e *Entry) bool {
	b := l.List
	if len(b) < 8+4 {
		return false
	}
	e.Number, e.Filter, e.Filtered, b = binary.BigEndian.Uint64(b), nil, false, b[8:]
	if l.Filtered {
		n := int(int16(binary.BigEndian.Uint16(b)))
		if b = b[2:]; n < -1 || max(n, 0)+4 > len(b) {
			return false
		} else if n >= 0 {
			e.Filter, e.Filtered, b = b[:n], true, b[n:]
		}
	}
	size := 4 + int64(binary.BigEndian.Uint32(b))
	if e.Messages = 1; b[0]&0x80 != 0 {
		if len(b) < BatchHead {
			return false
		}
		e.Messages, size = int(binary.BigEndian.Uint16(b[1:])), BatchHead+int64(binary.BigEndian.Uint32(b[7:]))
	}
	if size > int64(len(b)) || e.Messages == 0 {
		return false
	}
	e.Data, l.List = b[:size], b[size:]
	return true
}

// AppendEntriesHeader appends the content header of a list of the given size in bytes.
func AppendEntriesHeader(b []byte, size int, filtered bool) []byte {
	mark := byte(entriesMark)
	if filtered {
		mark = filteredEntriesMark
	}
	b = append(b, 0, basicClass, 0, mark)
	return append(binary.BigEndian.AppendUint64(b, uint64(size)), 0, 0)
}

// EntriesOf returns the list in a message's body. ok is false for an ordinary message.
func EntriesOf(header, body []byte) (l Entries, ok bool) {
	mark := header[weightAt]
	return Entries{List: body, Filtered: mark == filteredEntriesMark}, mark == entriesMark || mark == filteredEntriesMark
}
