package footprint

import (
	"strings"

	"amqpd/amqp"
	"amqpd/cluster/meta"
	"amqpd/internal/selector"
	"amqpd/policy"
)

// Estimates of memory in bytes, without names and arguments.
const (
	queueMemory   = 2000
	streamMemory  = 5000
	Exchange      = 800
	bindingMemory = 500  // also of a tap's key
	levelMemory   = 100  // for each word of a key, in a topic trie
	Consumer      = 2000 // with a channel of its own, as in STOMP
	fieldMemory   = 64
	textCopies    = 3 // names and arguments are also held in indexes and by protocols
)

// Of estimates the memory of an object that takes fixed bytes without its name and arguments.
func Of(fixed int, name string, arguments amqp.Table) int64 {
	text, scratch := len(name), make([]byte, 0, 256)
	for _, f := range arguments {
		text += len(f.Key) + len(f.Value.Append(scratch))
	}
	return int64(fixed + fieldMemory*len(arguments) + textCopies*text)
}

// OfQueue estimates the memory of an empty queue or stream.
func OfQueue(kind, name string, arguments amqp.Table) int64 {
	if kind == policy.Stream.String() {
		return Of(streamMemory, name, arguments)
	}
	return Of(queueMemory, name, arguments)
}

// OfKey estimates the memory of a routing key in a router.
func OfKey(key string, arguments amqp.Table) int64 {
	return Of(bindingMemory+levelMemory*(strings.Count(key, ".")+1), key, arguments) + selector.Memory(arguments)
}

// OfConsumer estimates the memory of a consumer.
func OfConsumer(tag string, arguments amqp.Table) int64 {
	return Of(Consumer, tag, arguments) + selector.Memory(arguments)
}

// OfBinding estimates the memory of a binding.
func OfBinding(b *meta.Binding) int64 { return OfKey(b.Key, b.Arguments) }

// OfDefinitions estimates the memory of all queues, exchanges and bindings.
func OfDefinitions(view *meta.View) (sum int64) {
	for v := range view.Vhosts() {
		for q := range view.Queues(v.Name) {
			sum += OfQueue(q.Kind, q.Name, q.Arguments)
		}
		for x := range view.Exchanges(v.Name) {
			sum += Of(Exchange, x.Name, x.Arguments)
		}
		for d := range view.Bindings(v.Name) {
			sum += OfBinding(d)
		}
	}
	return sum
}
