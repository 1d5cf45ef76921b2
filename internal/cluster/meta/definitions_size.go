package meta

import (
	"encoding/json"
	"fmt"
	"math"

	"amqpd/internal/policy"
)

// A decoded JSON value takes up to a hundred times the memory of its text. An import therefore counts the values in a
// text before decoding it, and refuses a text that cannot be within the limits anyway. It counts values and not bytes,
// because indentation and escapes make a valid text longer.
const (
	maxFields       = 10_000              // members of the file's top level, or of one item
	maxTableValues  = policy.MaxArguments // each value of an encoded table takes at least one byte
	maxObjectValues = policy.MaxBody / 2  // each value of a stored policy takes at least one byte and a comma
)

var errTooManyFields = fmt.Errorf("more than %d fields", maxFields)

// countValues returns about how many values the arrays and objects of a JSON text hold, down to a depth.
// It allocates nothing.
func countValues(text []byte, maxDepth int) (n int) {
	depth, quoted := 0, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case quoted && c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '[' || c == '{':
			depth++
			if depth <= maxDepth {
				n++
			}
		case c == ']' || c == '}':
			depth--
		case c == ',' && depth <= maxDepth:
			n++
		}
	}
	return n
}

// hasTooManyFields reports whether text is an object with more than maxFields members.
func hasTooManyFields(text []byte) bool {
	return jsonKind(text) == "an object" && countValues(text, 1) > maxFields
}

// fits reports whether a field may be decoded, and fails the item otherwise. limit is the size in bytes that a text
// with more than maxValues values is sure to exceed.
func (it *item) fits(field string, text json.RawMessage, maxValues, limit int) bool {
	if countValues(text, math.MaxInt) > maxValues {
		it.fail(field, largerThan(limit))
		return false
	}
	return true
}

func largerThan(limit int) error { return fmt.Errorf("larger than %d bytes", limit) }
