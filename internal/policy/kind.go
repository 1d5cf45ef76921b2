package policy

import "fmt"

// Kind is the type of a queue. It is set by x-queue-type and never changes (amqp-behaviour §4.4).
type Kind uint8

// The queue types. Tables indexed by Kind use this order.
const (
	Classic Kind = iota
	Quorum
	Stream

	kinds = 3
)

var kindNames = [kinds]struct{ name, module, applyTo string }{
	Classic: {"classic", "rabbit_classic_queue", "classic_queues"},
	Quorum:  {"quorum", "rabbit_quorum_queue", "quorum_queues"},
	Stream:  {"stream", "rabbit_stream_queue", "streams"},
}

// String returns the kind's x-queue-type value: "classic", "quorum" or "stream".
func (k Kind) String() string {
	if int(k) >= kinds {
		return fmt.Sprintf("Kind(%d)", uint8(k))
	}
	return kindNames[k].name
}

// ModuleName returns the kind's name in RabbitMQ's error texts, for example "rabbit_classic_queue"
// (amqp-behaviour §4.4).
func (k Kind) ModuleName() string {
	if int(k) >= kinds {
		return k.String()
	}
	return kindNames[k].module
}

// ParseKind returns the Kind for an x-queue-type value, and whether the value is valid. Names are
// case-sensitive.
func ParseKind(name string) (Kind, bool) {
	for k := range kindNames {
		if kindNames[k].name == name {
			return Kind(k), true
		}
	}
	return Classic, false
}
