package protocol

import "amqpd/amqp"

// The arguments of the queue of a TopicSubscription, beside SelectorArgument.
const (
	TopicArgument   = "x-jms-topic"    // the address that was subscribed to
	SharedArgument  = "x-jms-shared"   // whether it may have several consumers
	NoLocalArgument = "x-jms-no-local" // it leaves out its own client's messages
	OwnerArgument   = "x-jms-owner"    // the user who created it; the broker sets it, since 0.5.0
)

// TopicSubscription is a queue that collects the messages of a topic.
type TopicSubscription struct {
	Queue         amqp.QueueDeclare // an empty name is replaced by a generated one
	Exchange, Key string
	Selector      string // the condition for all its filters, or ""
}

// Matches reports whether a queue with the given arguments was made for the same messages as s.
func (s *TopicSubscription) Matches(arguments amqp.Table) bool {
	for _, name := range [...]string{TopicArgument, SelectorArgument, NoLocalArgument} {
		was, _ := arguments.Get(name)
		is, _ := s.Queue.Arguments.Get(name)
		if was != is {
			return false
		}
	}
	return true
}
