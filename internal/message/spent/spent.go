// Package spent reads and writes the header x-spent, which says which of a message's other headers have done their work.
//
// A link cannot simply ignore x-delay, x-prepare or a deduplication key: out of a plain queue they have yet to act,
// and that is what they were sent for. Nor can it remove them, because a key may be any header, or the message ID. So
// the queue that has acted on them marks a message that leaves it as a dead letter, in a transfer or over a link, and
// the mark stays with the message until a client publishes it again.
package spent

import (
	"bytes"
	"strings"

	"amqpd/amqp"
	"amqpd/internal/message"
)

// Header is the name of the header. Its value is words, separated by spaces.
const Header = "x-spent"

// Set is a set of things that have happened to a message.
type Set uint8

// The members of a Set.
const (
	Delay      Set = 1 << iota // it has waited
	Key                        // it was no duplicate
	Committed                  // it was prepared or cancellable, and is committed
	RolledBack                 // it left its queue undecided

	Decided = Committed | RolledBack
)

// words has the word of each bit of a Set.
var words = [...]string{"delay", "key", "committed", "rolled-back"}

// In returns the set in an encoded table of headers. It does not allocate.
func In(headers []byte) (s Set) {
	if !bytes.Contains(headers, []byte(Header)) { // much faster than a lookup
		return 0
	}
	v, _ := amqp.Lookup(headers, Header)
	text, _ := v.Str()
	for word := range bytes.FieldsSeq(text) {
		for i := range words {
			if string(word) == words[i] {
				s |= 1 << i
			}
		}
	}
	return s
}

// Add returns a content header whose set includes s.
func Add(header []byte, s Set) []byte {
	had := In(message.Properties(header).Headers)
	if had|s == had {
		return header
	}
	var list []string
	for i, word := range words {
		if (had|s)&(1<<i) != 0 {
			list = append(list, word)
		}
	}
	return message.EditHeaders(header, func(t amqp.Table) amqp.Table { return t.With(Header, amqp.LongStr(strings.Join(list, " "))) })
}
