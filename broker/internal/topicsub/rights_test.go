package topicsub

import (
	"testing"

	"amqpd/amqp"
	"amqpd/protocol"
)

func TestTopicOf_ReadsEveryFormOfAddress(t *testing.T) {
	for address, want := range map[string]Topic{
		"": {}, "a/b%2F": {"amq.topic", "a/b%2F"}, "/topic/a%2Fb": {"amq.topic", "a/b"}, "/exchange/x%2Fy/k.#": {"x/y", "k.#"},
	} {
		arguments := amqp.Table{{Key: protocol.TopicArgument, Value: amqp.LongStr(address)}}
		if got := TopicOf("jms.durable.s", arguments); got != want {
			t.Errorf("%q gives %+v", address, got)
		}
		if TopicOf("other", arguments) != (Topic{}) {
			t.Errorf("an ordinary queue has the topic %q", address)
		}
	}
}
