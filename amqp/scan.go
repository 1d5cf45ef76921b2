package amqp

import "encoding/binary"

// level is a table or array that the scanner has entered. end is the offset at which it ends.
type level struct {
	end   int
	array bool
}

// scanner validates an encoded table or array of any depth, without recursion and without building
// values. Like RabbitMQ, it has no depth limit (amqp-behaviour §11): a header of 15,000 nested tables
// is valid.
//
// Invariant: pos <= top.end <= the end of every outer level <= len(raw).
type scanner struct {
	raw []byte
	pos int
	top level
	// The stack of levels that enclose top, innermost last. The first depth levels are in near and the
	// rest in far, so ordinary tables need no allocation.
	near  [8]level
	depth int
	far   []level
	// rewrite makes the scan normalise values in place as RabbitMQ does when it re-encodes them: L
	// becomes l, and every true becomes 1. Neither changes a length.
	rewrite bool
	// onlyLongs limits rewrite to the values that ReplaceLongAliases changes.
	onlyLongs bool
	// aliases is set if the scan found a value that rewrite would change.
	aliases bool
}

// checkTable validates an encoded table without its length prefix. The error is ErrTable or
// ErrFieldType. aliases reports whether normalize would change the table.
func checkTable(raw []byte) (aliases bool, err error) {
	s := scanner{raw: raw, top: level{end: len(raw)}}
	err = s.run()
	return s.aliases, err
}

// normalize rewrites a valid table in place as RabbitMQ would encode it.
func normalize(raw []byte) {
	s := scanner{raw: raw, top: level{end: len(raw)}, rewrite: true}
	if s.run() != nil {
		panic("BUG: normalize of an unchecked table")
	}
}

// ReplaceLongAliases changes the type L to l, in place, in a table that ParseProperties has checked. Some clients do not know L.
// A negative value keeps its type, because many releases of the Python client behind Kombu and Celery read l as unsigned.
func ReplaceLongAliases(table []byte) {
	s := scanner{raw: table, top: level{end: len(table)}, rewrite: true, onlyLongs: true}
	_ = s.run() // the scan of a malformed table only ends early
}

func (s *scanner) run() error {
	for {
		for s.pos == s.top.end {
			if !s.leave() {
				return nil
			}
		}
		if !s.top.array && !s.skipKey() {
			return ErrTable
		}
		if err := s.value(); err != nil {
			return err
		}
	}
}

// skipKey skips a key and reports whether a type byte follows.
func (s *scanner) skipKey() bool {
	s.pos += 1 + int(s.raw[s.pos])
	return s.pos < s.top.end
}

// value skips a type byte and its value, or enters the value if it is a table or array.
func (s *scanner) value() error {
	kind := s.raw[s.pos]
	t := &fieldTypes[kind]
	if t.name == "" {
		return ErrFieldType
	}
	s.pos++
	if t.width == sized {
		return s.sizedValue(kind)
	}
	at := s.pos
	s.pos += int(t.width)
	if s.pos > s.top.end {
		return ErrTable
	}
	if t.number == floating && !finite(kind, s.raw[at:]) {
		return ErrTable
	}
	if kind == KindLongAlias || kind == KindBool && s.raw[at] > 1 {
		s.alias(kind, at)
	}
	return nil
}

// alias records, and optionally rewrites, the non-canonical value at offset at.
func (s *scanner) alias(kind byte, at int) {
	s.aliases = true
	isPositiveLong := kind == KindLongAlias && s.raw[at] < 0x80
	if !s.rewrite || (s.onlyLongs && !isPositiveLong) {
		return
	}
	if kind == KindLongAlias {
		s.raw[at-1] = KindLong
	} else {
		s.raw[at] = 1
	}
}

func (s *scanner) sizedValue(kind byte) error {
	if s.top.end-s.pos < 4 {
		return ErrTable
	}
	size := binary.BigEndian.Uint32(s.raw[s.pos:])
	s.pos += 4
	if uint64(size) > uint64(s.top.end-s.pos) {
		return ErrTable
	}
	end := s.pos + int(size)
	if kind != KindTable && kind != KindArray {
		s.pos = end
		return nil
	}
	// If this is the last value of the current level, the level need not be pushed, so nesting alone
	// takes no memory.
	if end != s.top.end {
		s.enter()
	}
	s.top = level{end: end, array: kind == KindArray}
	return nil
}

// enter pushes top, to be resumed after the nested level.
func (s *scanner) enter() {
	if s.depth < len(s.near) {
		s.near[s.depth] = s.top
		s.depth++
		return
	}
	s.far = append(s.far, s.top)
}

// leave pops the enclosing level into top. It returns false if there is none.
func (s *scanner) leave() bool {
	if n := len(s.far); n > 0 {
		s.top, s.far = s.far[n-1], s.far[:n-1]
		return true
	}
	if s.depth == 0 {
		return false
	}
	s.depth--
	s.top = s.near[s.depth]
	return true
}
