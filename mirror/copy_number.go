package mirror

import (
	"encoding/binary"
	"strconv"
	"strings"

	"amqpd/store"
)

// The store identifies a queue by a number, usually the queue's ID. A dropped number cannot be reused,
// so a later replica of the same queue needs a new one. A definition records the mapping: its key is
// the prefix plus the ID, and its value is the number, or 0 if there is no replica and the ID is used
// up. These definitions are local to the node and are not replicated through Raft.

// DefinitionPrefix is the key prefix of the definitions that map queues to replica numbers.
const DefinitionPrefix = "copy/"

// NumberOf returns the definition that records the store's number for a queue's replica.
func NumberOf(queue, number uint64) store.Change {
	return store.Change{Key: DefinitionPrefix + strconv.FormatUint(queue, 10), Value: binary.AppendUvarint(nil, number)}
}

// ForgetNumber returns the change that deletes a queue's replica number, for use when the queue is
// deleted cluster-wide.
func ForgetNumber(queue uint64) store.Change {
	return store.Change{Key: DefinitionPrefix + strconv.FormatUint(queue, 10)}
}

// ParseNumber decodes a definition written by NumberOf. number is 0 if the queue has no replica. ok is
// false for any other definition.
func ParseNumber(key string, value []byte) (queue, number uint64, ok bool) {
	id, ours := strings.CutPrefix(key, DefinitionPrefix)
	queue, err := strconv.ParseUint(id, 10, 64)
	number, n := binary.Uvarint(value)
	return queue, number, ours && err == nil && n == len(value) && n > 0
}
