package topicsub

import (
	"testing"

	"amqpd/amqp"
	"amqpd/internal/auth"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/protocol"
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

func TestGuard_CoversARetiredSubscription(t *testing.T) {
	state := meta.New()
	apply := func(c meta.Command) meta.Result {
		result, err := state.Apply(c)
		if err != nil {
			t.Fatal(err)
		}
		return result
	}
	apply(meta.PutVhost{Vhost: meta.Vhost{Name: "/"}})
	arguments := amqp.Table{{Key: protocol.TopicArgument, Value: amqp.LongStr("pay")}}
	id := apply(meta.PutQueue{Queue: meta.Queue{Vhost: "/", Name: "jms.durable.s", Arguments: arguments}}).QueueID
	retired := apply(meta.EndQueues{Ends: []meta.QueueEnd{{Queue: id, Retire: true}}}).Added.Queues[0]
	if got := Guard(state.View(), "/", retired.Name, "stranger", auth.Configure); got.Key != "pay" {
		t.Errorf("its topic is %+v", got)
	}
}
