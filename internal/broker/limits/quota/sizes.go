package quota

import (
	"strings"

	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/internal/protocol/selector"
)

// These functions estimate how many bytes of memory the objects take that clients create.

// Estimates of memory in bytes, without names and arguments.
const (
	queueMemory   = 2000
	streamMemory  = 5000
	ExchangeSize  = 800
	bindingMemory = 500  // also of a tap's key
	levelMemory   = 100  // for each word of a key, in a topic trie
	ConsumerSize  = 2000 // with a channel of its own, as in STOMP
	fieldMemory   = 64
	textCopies    = 3 // names and arguments are also held in indexes and by protocols
)

// SizeOf estimates the memory of an object that takes fixed bytes without its name and arguments.
func SizeOf(fixed int, name string, arguments amqp.Table) int64 {
	text, scratch := len(name), make([]byte, 0, 256)
	for _, f := range arguments {
		text += len(f.Key) + len(f.Value.Append(scratch))
	}
	return int64(fixed + fieldMemory*len(arguments) + textCopies*text)
}

// SizeOfQueue estimates the memory of an empty queue or stream.
func SizeOfQueue(kind, name string, arguments amqp.Table) int64 {
	if kind == policy.Stream.String() {
		return SizeOf(streamMemory, name, arguments)
	}
	return SizeOf(queueMemory, name, arguments)
}

// SizeOfKey estimates the memory of a routing key in a router.
func SizeOfKey(key string, arguments amqp.Table) int64 {
	return SizeOf(bindingMemory+levelMemory*(strings.Count(key, ".")+1), key, arguments) + selector.Memory(arguments)
}

// SizeOfConsumer estimates the memory of a consumer.
func SizeOfConsumer(tag string, arguments amqp.Table) int64 {
	return SizeOf(ConsumerSize, tag, arguments) + selector.Memory(arguments)
}

// SizeOfBinding estimates the memory of a binding.
func SizeOfBinding(b *meta.Binding) int64 { return SizeOfKey(b.Key, b.Arguments) }

// SizeOfDefinitions estimates the memory of all queues, exchanges and bindings.
func SizeOfDefinitions(view *meta.View) (sum int64) {
	for v := range view.Vhosts() {
		for q := range view.Queues(v.Name) {
			sum += SizeOfQueue(q.Kind, q.Name, q.Arguments)
		}
		for x := range view.Exchanges(v.Name) {
			sum += SizeOf(ExchangeSize, x.Name, x.Arguments)
		}
		for d := range view.Bindings(v.Name) {
			sum += SizeOfBinding(d)
		}
	}
	return sum
}
